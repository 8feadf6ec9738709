// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"slices"
	"unsafe"

	"github.com/banyan-go/banyan/internal/term"
)

// A process that receives one type of message behind a backlog of others would scan that backlog each time. So the save
// queue remembers, for the types that were asked for last, up to where it has no such message, but for a few: late
// replies, for example.

const (
	// shortQueue is the length up to which a save queue is scanned from its start.
	shortQueue = 8
	// skippedTypes is the number of types that a save queue remembers.
	skippedTypes = 8
	// maxRejected is the number of messages that it remembers for a type.
	maxRejected = 32
)

// skips belongs to one save queue. Its positions are valid until messages are moved.
type skips struct {
	types  [skippedTypes]skip
	oldest int // the index that the next type replaces
}

// skip is what is known about one type. Before the position end, only the messages at rejected can match it.
type skip struct {
	key      unsafe.Pointer // see keyOf
	end      int
	rejected []int
}

// scanSkipping is scan from the start of the save queue. If it finds nothing, the scan must continue at from. It looks
// at no message that scan would not look at.
func (p *Self) scanSkipping(match []Matcher) (message any, ok bool, from int) { //lint:any a plain message
	b := p.inner
	if len(b.env)-b.pos <= shortQueue || len(match) == 0 || len(match) > skippedTypes {
		return nil, false, b.pos
	}
	if b.skips == nil {
		b.skips = &skips{}
	}
	var types [skippedTypes]*skip
	from = len(b.env)
	for i, m := range match {
		types[i] = b.skips.of(m, match)
		from = min(from, types[i].end)
	}
	var known []int
	for _, s := range types[:len(match)] {
		s.rejected = slices.DeleteFunc(s.rejected, func(at int) bool { return b.env[at].rec == nil })
		known = append(known, s.rejected...)
	}
	slices.Sort(known)
	for _, at := range slices.Compact(known) {
		if at >= from {
			break
		}
		if message, ok := p.scan(at, at+1, match); ok {
			return message, true, 0
		}
	}
	for from = max(from, b.pos); from < len(b.env); from++ {
		e := &b.env[from]
		if slices.ContainsFunc(match, e.mayMatch) {
			if message, ok := p.scan(from, from+1, match); ok {
				return message, true, 0
			}
		}
		for i, m := range match {
			if !types[i].pass(from, e.mayMatch(m)) {
				return nil, false, from + 1
			}
		}
	}
	return nil, false, from
}

// pass moves the end behind a message that has not been picked. It reports false if there are too many to remember.
func (s *skip) pass(at int, mayMatch bool) bool {
	if s.end > at {
		return true
	}
	if mayMatch {
		if len(s.rejected) == maxRejected {
			return false
		}
		s.rejected = append(s.rejected, at)
	}
	s.end = at + 1
	return true
}

// of returns what is known about the type of m. It forgets no type of all.
func (s *skips) of(m Matcher, all []Matcher) *skip {
	key := m.typeKey()
	for i := range s.types {
		if s.types[i].key == key {
			return &s.types[i]
		}
	}
	for {
		old := &s.types[s.oldest]
		s.oldest = (s.oldest + 1) % skippedTypes
		if !slices.ContainsFunc(all, func(m Matcher) bool { return m.typeKey() == old.key }) {
			*old = skip{key: key}
			return old
		}
	}
}

// mayMatch reports whether a matcher might pick the message. It runs no code of the user.
func (e *envelope) mayMatch(m Matcher) bool {
	if e.rec == nil {
		return false
	}
	message := infoPeek(e)
	return m.hasType(message) || mayBeRecord(message)
}

// mayBeRecord reports whether a message may be the Erlang record of a struct.
func mayBeRecord(message any) bool { //lint:any a plain message
	switch message.(type) {
	case Atom, term.Tuple:
		return true
	}
	return false
}
