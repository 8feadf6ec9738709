// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"unsafe"

	"github.com/banyan-go/banyan/internal/term"
)

// A process that receives one type of message behind a backlog of others would scan that backlog each time. So the save
// queue remembers, for the types that were asked for last, up to where it has no such message.

const (
	// shortQueue is the length up to which a save queue is scanned from its start.
	shortQueue = 8
	// skippedTypes is the number of types that a save queue remembers.
	skippedTypes = 8
)

// skips belongs to one save queue. Its positions are valid until messages are moved.
type skips struct {
	types  [skippedTypes]unsafe.Pointer // see keyOf
	before [skippedTypes]int            // no message before this position can match the type
	oldest int                          // the index that the next type replaces
}

// firstCandidate returns a position in the save queue before which no matcher picks a message. It looks at no message
// that a scan from the start would not look at.
func (b *buffer) firstCandidate(match []Matcher) int {
	if len(b.env)-b.pos <= shortQueue || len(match) == 0 || len(match) > skippedTypes {
		return b.pos
	}
	if b.skips == nil {
		b.skips = &skips{}
	}
	first := len(b.env)
	for _, m := range match {
		first = min(first, *b.skips.of(m))
	}
	for first = max(first, b.pos); first < len(b.env) && !isCandidate(&b.env[first], match); {
		first++
	}
	for _, m := range match {
		before := b.skips.of(m)
		*before = max(*before, first)
	}
	return first
}

// of returns the position for the type of a matcher.
func (s *skips) of(m Matcher) *int {
	key := m.typeKey()
	for i := range s.types {
		if s.types[i] == key {
			return &s.before[i]
		}
	}
	i := s.oldest
	s.oldest = (i + 1) % skippedTypes
	s.types[i], s.before[i] = key, 0
	return &s.before[i]
}

// isCandidate reports whether a matcher might pick a message. It runs no code of the user.
func isCandidate(e *envelope, match []Matcher) bool {
	if e.rec == nil {
		return false
	}
	message := infoPeek(e)
	for _, m := range match {
		if m.hasType(message) {
			return true
		}
	}
	return mayBeRecord(message)
}

// mayBeRecord reports whether a message may be the Erlang record of a struct.
func mayBeRecord(message any) bool { //lint:any a plain message
	switch message.(type) {
	case Atom, term.Tuple:
		return true
	}
	return false
}
