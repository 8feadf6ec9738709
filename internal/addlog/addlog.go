// SPDX-License-Identifier: Apache-2.0

package addlog

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/retry"
)

// ErrDiverged is the refusal of an addition that would exceed the attempts of its job or step.
var ErrDiverged = errors.New("an earlier attempt has added other work of this type and then waited, and no attempt is " +
	"left: add the same work in each attempt, without the current time or a random id")

// MaxEntries bounds a log.
const MaxEntries = 4000

// A log is stored as its version, and then its entries. An entry is the hash of the work's sort, and then of its id.
const (
	version   = 1
	sortSize  = 4
	entrySize = sortSize + 8
)

type (
	entry    [entrySize]byte
	sortHash [sortSize]byte
)

func entryOf(sort, id string) (e entry) {
	ofSort := sha256.Sum256([]byte(sort))
	ofID := sha256.Sum256([]byte(id))
	copy(e[:sortSize], ofSort[:])
	copy(e[sortSize:], ofID[:])
	return e
}

func (e entry) sort() sortHash { return sortHash(e[:sortSize]) }

// Attempt follows what one attempt adds. It is safe for concurrent use.
type Attempt struct {
	stored []byte // the entries of earlier attempts
	// limited says that the program has set MaxAttempts, and last that one more failure gives the work up.
	limited, last bool

	mu sync.Mutex // a leaf
	// These count the stored entries that this attempt has not repeated. They are nil until it uses the log.
	pending       map[entry]int
	pendingBySort map[sortHash]int
	added         []entry
	// These are effects that the log does not have.
	overflowed, transacted, called bool
	refused                        bool // with ErrDiverged
}

// Resume begins the attempt that follows a number of failures. stored is empty for the first. limited says that the
// program has set the Attempts of the policy.
func Resume(stored []byte, p retry.Policy, limited bool, failures int) *Attempt {
	a := &Attempt{limited: limited, last: p.Attempts > 0 && failures+1 >= p.Attempts}
	if len(stored)%entrySize == 1 && stored[0] == version { // else the work is repeated, as it is without a log
		a.stored = stored[1:]
	}
	return a
}

// Add calls add, unless an earlier attempt has added the work with that id. sort is the work's type and receiver.
func (a *Attempt) Add(sort, id string, add func() error) error {
	e := entryOf(sort, id)
	if skip, err := a.admit(e); skip || err != nil {
		return err
	}
	if err := add(); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.stored)/entrySize+len(a.added) < MaxEntries {
		a.added = append(a.added, e)
	} else {
		a.overflowed = true
	}
	return nil
}

func (a *Attempt) admit(e entry) (skip bool, _ error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.load()
	switch {
	case a.pending[e] > 0:
		a.pending[e]--
		a.pendingBySort[e.sort()]--
		return true, nil
	case a.last && a.pendingBySort[e.sort()] > 0:
		a.refused = true
		return false, ErrDiverged
	}
	return false, nil
}

// load is called with mu held.
func (a *Attempt) load() {
	if a.pending != nil {
		return
	}
	a.pending = map[entry]int{}
	a.pendingBySort = map[sortHash]int{}
	for stored := range slices.Chunk(a.stored, entrySize) {
		a.pending[entry(stored)]++
		a.pendingBySort[entry(stored).sort()]++
	}
}

// Forget lets the work of a sort be added again, because something that the log does not have has canceled it.
func (a *Attempt) Forget(sort string) {
	hash := entryOf(sort, "").sort()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.load()
	maps.DeleteFunc(a.pending, func(e entry, _ int) bool { return e.sort() == hash })
	delete(a.pendingBySort, hash)
}

// Transacted notes that a transaction has added work. That cannot be skipped, because the other writes would not be.
func (a *Attempt) Transacted() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.transacted = true
}

// WatchesCalls reports whether Called can matter. Most calls without a key only read, so they end a wait only if the
// program has asked for a limit.
func (a *Attempt) WatchesCalls() bool { return a.limited }

// Called notes a call without a key that may have changed its callee.
func (a *Attempt) Called() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.called = true
}

// End is called when the attempt has ended with a setback. It returns the log to store, or nil if the stored one is
// still right, and the setback that applies.
func (a *Attempt) End(s retry.Setback) ([]byte, retry.Setback) {
	a.mu.Lock()
	defer a.mu.Unlock()
	reason := a.repeatedEffect(s)
	var log []byte
	switch {
	case a.refused, s.Polls() && a.pending != nil: // an operator's retry, or the next round, adds its own work
		log = []byte{version}
	case s.Waits() && len(a.added) > 0:
		log = append([]byte{version}, a.stored...)
		for _, e := range a.added {
			log = append(log, e[:]...)
		}
	}
	if s.Waits() && reason != "" {
		text := s.Text + " (this counts as a failure, because the attempt " + reason + ")"
		s = retry.Setback{Text: text, Pause: s.After}
	}
	return log, s
}

// hasPending reports whether this attempt has left out work of an earlier one. With mu held.
func (a *Attempt) hasPending() bool {
	for _, count := range a.pendingBySort {
		if count > 0 {
			return true
		}
	}
	return false
}

// repeatedEffect describes an effect that waiting would multiply, or returns "". With mu held.
func (a *Attempt) repeatedEffect(s retry.Setback) string {
	replaces := func(e entry) bool { return a.pendingBySort[e.sort()] > 0 }
	switch {
	case s.Full && !a.limited: // work that fills a queue adds something else in each attempt if it keeps a cursor
		return ""
	case a.refused, slices.ContainsFunc(a.added, replaces), a.limited && len(a.added) > 0 && a.hasPending():
		return "has added work that differs from that of an earlier one; to resume from a cursor, return place.Continue"
	case a.overflowed:
		return fmt.Sprintf("has added more than %d posts, jobs and signals", MaxEntries)
	case a.transacted:
		return "has added work in a transaction"
	case a.called && !s.NotNow:
		return "has made a call that is not read-only, and has no place.Once key"
	}
	return ""
}
