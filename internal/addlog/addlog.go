// SPDX-License-Identifier: Apache-2.0

package addlog

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/retry"
)

// MaxEntries bounds each section of a log.
const MaxEntries = 4000

// A log is stored as its version, and then its entries. An entry is the hash of the work's sort, and then of its id.
// 116a1a9d appends its entries, and takes all others for its own. Three marks set those apart:
//
//	version, foreign..., markAdded, added..., markSent, sent..., markEnd, foreign...
const (
	version   = 1
	sortSize  = 4
	entrySize = sortSize + 8
	// shapeSize is the end of a sent entry, which is a hash of the fields that its message has.
	shapeSize = 2
)

type (
	entry     [entrySize]byte
	sortHash  [sortSize]byte
	shapeHash [shapeSize]byte
)

var markAdded, markSent, markEnd = entry{entrySize - 1: 1}, entry{entrySize - 1: 2}, entry{entrySize - 1: 3}

func entryOf(sort, id string) (e entry) {
	ofSort := sha256.Sum256([]byte(sort))
	ofID := sha256.Sum256([]byte(id))
	copy(e[:sortSize], ofSort[:])
	copy(e[sortSize:], ofID[:])
	return e
}

func (e entry) sort() sortHash { return sortHash(e[:sortSize]) }

func (e entry) shape() shapeHash { return shapeHash(e[entrySize-shapeSize:]) }

// log is a decoded log.
type log struct {
	foreign []entry // what 116a1a9d has added
	added   []entry // what this build has, in the same form
	sent    []entry // all effects of this build, by what its receipts compare
}

func decode(stored []byte) (l log) {
	if len(stored)%entrySize != 1 || stored[0] != version {
		return l
	}
	section := &l.foreign
	for b := range slices.Chunk(stored[1:], entrySize) {
		switch e := entry(b); e {
		case markAdded:
			section = &l.added
		case markSent:
			section = &l.sent
		case markEnd:
			section = &l.foreign
		default:
			*section = append(*section, e)
		}
	}
	return l
}

func (l log) encode() []byte {
	entries := l.foreign
	if len(l.added)+len(l.sent) > 0 {
		entries = slices.Concat(entries, []entry{markAdded}, l.added, []entry{markSent}, l.sent, []entry{markEnd})
	}
	stored := []byte{version}
	for _, e := range entries {
		stored = append(stored, e[:]...)
	}
	return stored
}

// counts is a multiset of entries.
type counts map[entry]int

func countsOf(entries []entry) counts {
	c := counts{}
	for _, e := range entries {
		c[e]++
	}
	return c
}

// take removes one e, and reports whether there was any.
func (c counts) take(e entry) bool {
	n := c[e]
	if n > 1 {
		c[e]--
	} else {
		delete(c, e)
	}
	return n > 0
}

// Attempt follows what one attempt sends. It is safe for concurrent use.
type Attempt struct {
	stored []byte

	mu sync.Mutex // a leaf
	// log has the foreign and sent entries of all attempts, and the added ones of this.
	log          log
	earlierAdded []entry
	// These have the stored entries that this attempt has not repeated.
	foreign, unsent counts
	byShape         map[sortHash]map[shapeHash][]entry // the stored sent entries; nil until a message is not among them
	// repeats has the stored sent entries that this attempt has repeated, except for Declared messages.
	repeats map[entry]repeat

	sentNew bool
}

// repeat describes the messages of an attempt that equal one of an earlier attempt.
type repeat struct {
	count    int  // also of those that have exceeded the earlier ones, and taken effect
	afterNew bool // one was taken for a repeat after the attempt had sent something new
}

// Resume begins an attempt. stored is empty for the first.
func Resume(stored []byte) *Attempt {
	a := &Attempt{stored: stored, log: decode(stored)}
	a.earlierAdded, a.log.added = a.log.added, nil
	if len(stored) > 1 {
		a.foreign, a.unsent, a.repeats = countsOf(a.log.foreign), countsOf(a.log.sent), map[entry]repeat{}
	}
	return a
}

// Add calls add, unless 116a1a9d has added the work with that id. sort is the work's type and receiver.
func (a *Attempt) Add(sort, id string, add func() error) error {
	e := entryOf(sort, id)
	a.mu.Lock()
	skip := a.foreign.take(e)
	a.mu.Unlock()
	if skip {
		return nil
	}
	if err := add(); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.log.added) < MaxEntries {
		a.log.added = append(a.log.added, e)
	}
	return nil
}

// Forget lets the work of a sort be added again, because something that 116a1a9d has not recorded has canceled it.
func (a *Attempt) Forget(sort string) {
	hash := entryOf(sort, "").sort()
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.foreign, func(e entry, _ int) bool { return e.sort() == hash })
}

// Message is one that has taken effect, now or in an earlier attempt.
type Message struct {
	Series, Digest string
	Shape          string // names its fields
	// Declared says that the program has said what an equal message means: it has a key, or is idempotent.
	Declared bool
}

// Sent records a message.
func (a *Attempt) Sent(m Message) {
	e := entryOf(m.Series, m.Digest)
	ofShape := sha256.Sum256([]byte(m.Shape))
	copy(e[entrySize-shapeSize:], ofShape[:])
	a.mu.Lock()
	defer a.mu.Unlock()
	if earlier, repeats := a.takeUnsent(e); repeats {
		if !m.Declared {
			a.repeats[earlier] = repeat{count: a.repeats[earlier].count + 1, afterNew: a.sentNew}
		}
		return
	}
	if r, repeated := a.repeats[e]; repeated {
		r.count++
		a.repeats[e] = r
	}
	if len(a.log.sent) < MaxEntries {
		a.sentNew = true
		a.log.sent = append(a.log.sent, e)
	}
}

// takeUnsent returns the stored entry that a message repeats. The digests of a build whose messages have other fields
// cannot be compared, so any of its entries in the series counts. With mu held.
func (a *Attempt) takeUnsent(e entry) (_ entry, ok bool) {
	if a.unsent.take(e) {
		return e, true
	}
	if a.byShape == nil && len(a.unsent) > 0 {
		a.byShape = map[sortHash]map[shapeHash][]entry{}
		for _, sent := range a.log.sent {
			if a.byShape[sent.sort()] == nil {
				a.byShape[sent.sort()] = map[shapeHash][]entry{}
			}
			a.byShape[sent.sort()][sent.shape()] = append(a.byShape[sent.sort()][sent.shape()], sent)
		}
	}
	shapes := a.byShape[e.sort()]
	for shape := range shapes {
		for shape != e.shape() && len(shapes[shape]) > 0 {
			other := shapes[shape][0]
			shapes[shape] = shapes[shape][1:]
			if a.unsent.take(other) {
				return other, true
			}
		}
	}
	return entry{}, false
}

// Resumed is called when the attempt has succeeded. It reports whether a message was taken for a repeat only because of
// its rank among equal ones, although the attempt has not counted those from the top. a may be nil.
//
// A message that no attempt sends twice is identified by its content. So work may skip what it finds done, and repeat
// the rest in any order.
func (a *Attempt) Resumed() bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.unsent) == 0 { // it has sent all that the earlier attempts did
		return false
	}
	for e, r := range a.repeats {
		if a.unsent[e] > 0 { // it has left out some of the equal messages, and nothing says which
			return true
		}
		if r.count > 1 && r.afterNew { // they go with other messages than before, as a count goes with each item
			return true
		}
	}
	return false
}

// ResumedError is the result of work whose function has succeeded in an attempt that is Resumed. Such work is held for
// an operator: a retry would find nothing left to do, and a compensation would undo what has never taken effect.
type ResumedError struct{}

func (ResumedError) Error() string {
	return "its retry did not start from the top, so new messages were taken for repeats of equal ones: check what its " +
		"receivers lack; name each message with place.Once, or keep the cursor in an entity and return place.Continue " +
		"after each step of it"
}

// End is called when the attempt has ended with a setback. It returns the log to store, or nil if the stored one is
// still right, and the setback that applies.
func (a *Attempt) End(s retry.Setback) ([]byte, retry.Setback) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.log
	if len(next.added) < len(a.earlierAdded) { // an earlier attempt got further
		next.added = a.earlierAdded
	}
	if s.Polls() { // the next round is new work
		next = log{}
	}
	stored := next.encode()
	if bytes.Equal(stored, a.stored) || len(stored) == 1 && len(a.stored) == 0 {
		stored = nil
	}
	if reason := a.multiplies(s); s.Waits() && reason != "" {
		text := s.Text + " (this counts as a failure, because the attempt " + reason + ")"
		s = retry.Setback{Text: text, Pause: s.After}
	}
	return stored, s
}

// multiplies describes an effect that each further attempt would have again, or returns "". Work that waits has no
// limit of attempts. With mu held.
func (a *Attempt) multiplies(s retry.Setback) string {
	if s.Full || !a.sentNew || len(a.unsent) == 0 { // a full queue limits the effects itself
		return ""
	}
	leftOut := countsOf(a.earlierAdded)
	var others []entry
	for _, e := range a.log.added {
		if !leftOut.take(e) {
			others = append(others, e)
		}
	}
	sorts := map[sortHash]bool{}
	for e := range leftOut {
		sorts[e.sort()] = true
	}
	if slices.ContainsFunc(others, func(e entry) bool { return sorts[e.sort()] }) {
		return "has added other jobs or runs than an earlier one: take ids from place.NewID, or return place.Continue after progress"
	}
	return ""
}
