// SPDX-License-Identifier: Apache-2.0

package calltrail

import "maps"

// A call that has changed nothing is made again in the next attempt, unless the work has built on its outcome. If a
// card was declined and a wallet charged instead, the card must stay declined. If a cursor was read and then advanced,
// the retry must read the old one. The trail has these calls, and knows whether an attempt that was cut off may have
// added others.

// Repeat is how a call without an effect is repeated. The values are stored.
type Repeat uint8

const (
	// Replay returns the stored outcome.
	Replay Repeat = 1 + iota
	// Probe returns a new reply, provided that the call again changes nothing.
	Probe
	// Reopen lets the call take effect.
	Reopen
)

// Repeat returns how a call is repeated. polls says that this attempt has made it before, and built nothing on it.
func (a *Attempt) Repeat(id string, polls bool) Repeat {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := &a.trail
	repeat := Reopen
	if len(t.kept)+len(a.asked) > 0 {
		hash := hashOf(id)
		if asked, ok := a.asked[hash]; ok {
			return asked
		}
		if kept, ok := t.kept[hash]; ok {
			repeat = kept
		}
	}
	if t.keepsAll() || t.state&unsure != 0 && !polls {
		repeat = Replay
	}
	if repeat == Replay && a.waited { // the work may be waiting for another reply
		return Probe
	}
	return repeat
}

// Keep records that the attempt has built on the outcome of a call, which is then repeated at most as given.
func (a *Attempt) Keep(id string, repeat Repeat) {
	a.edit(func(t *trail) { t.keep(hashOf(id), repeat) })
}

// Release undoes Keep, because the attempt has failed with the outcome of the call.
func (a *Attempt) Release(id string) {
	a.edit(func(t *trail) {
		if !t.keepsAll() {
			delete(t.kept, hashOf(id))
		}
	})
}

// Ask records that the attempt has ended by its own decision, and built nothing on a call. An attempt that was cut off
// had the same outcomes, and so got no further. The next attempt, and only that, repeats the call as given.
func (a *Attempt) Ask(id string, repeat Repeat) {
	a.edit(func(t *trail) {
		hash := hashOf(id)
		if _, kept := t.kept[hash]; kept || t.state&unsure == 0 || len(t.asked) >= maxCalls {
			return
		}
		if t.asked == nil {
			t.asked = map[uint64]Repeat{}
		}
		t.asked[hash] = repeat
	})
}

// Wait records that the attempt has asked to be run again later. The next one gets new replies to all reads.
func (a *Attempt) Wait() {
	a.edit(func(t *trail) {
		t.state |= waited
		t.reads = nil
	})
}

// Use records that the attempt may have had an effect.
func (a *Attempt) Use() { a.edit(func(t *trail) { t.state |= used }) }

// Read returns what Remember has recorded for a read, or nil.
func (a *Attempt) Read(id string) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.trail.reads) == 0 {
		return nil
	}
	return a.trail.reads[hashOf(id)]
}

// Remember records the outcome of a read that leaves no receipt. The next Call stores it. It does nothing if the reads
// would exceed MaxReadsSize.
func (a *Attempt) Remember(id string, outcome []byte) {
	a.edit(func(t *trail) {
		size := len(outcome)
		for stored := range maps.Values(t.reads) {
			size += len(stored) + readOverhead
		}
		if size > MaxReadsSize {
			return
		}
		if t.reads == nil {
			t.reads = map[uint64][]byte{}
		}
		t.reads[hashOf(id)] = outcome
		a.saved = false
		a.remembered++
	})
}

// Forget undoes Remember.
func (a *Attempt) Forget(id string) { a.edit(func(t *trail) { delete(t.reads, hashOf(id)) }) }

// Epoch is part of the ids of all that the attempt sends.
func (a *Attempt) Epoch() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.trail.epoch
}

// Round counts all rounds of a job, also those that are not known to have had an effect.
func (a *Attempt) Round() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.trail.round
}

// OfRound says that a call that has ended has an id which depends on the Epoch.
func (a *Attempt) OfRound(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	hash := hashOf(id)
	if _, listed := a.trail.calls[hash]; listed && len(a.ofRound) < 2*maxCalls {
		a.ofRound = append(a.ofRound, hash)
	}
}

// EndRound makes the next attempt new work. A round without an effect leaves the ids as they are, so that a job that
// polls uses the same receipts each time.
func (a *Attempt) EndRound() {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := &a.trail
	t.round++
	if t.state&used != 0 || a.pending > 0 {
		t.epoch++
	}
	for _, hash := range a.ofRound {
		delete(t.calls, hash)
	}
	t.state, t.kept, t.reads = 0, nil, nil
	a.edited = true
}

func (a *Attempt) edit(change func(*trail)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.trail)
	a.edited = true
}
