// SPDX-License-Identifier: Apache-2.0

package calltrail

// A call that has changed nothing is made again in the next attempt, unless the work has built on its outcome. If a
// card was declined and a wallet charged instead, the card must stay declined. The trail has these calls, and knows
// whether an attempt that was cut off may have added others.

// Reopens reports whether a call may take effect now if it had none in an earlier attempt.
func (a *Attempt) Reopens(id string) bool {
	a.mu.Lock()
	sure := a.trail.state&unsure == 0
	a.mu.Unlock()
	return sure && !a.Keeps(id)
}

// Keeps reports whether an attempt is known to have built on the outcome of a call.
func (a *Attempt) Keeps(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.trail.kept) > 0 && (a.trail.keepsAll() || a.trail.kept[hashOf(id)])
}

// Keep records that the attempt has built on the outcome of a call.
func (a *Attempt) Keep(id string) { a.edit(func(t *trail) { t.keep(hashOf(id)) }) }

// Release undoes Keep, because the attempt has failed with the outcome of the call.
func (a *Attempt) Release(id string) {
	a.edit(func(t *trail) {
		if !t.keepsAll() {
			delete(t.kept, hashOf(id))
		}
	})
}

// Use records that the attempt may have had an effect.
func (a *Attempt) Use() { a.edit(func(t *trail) { t.state |= used }) }

// Concluded records that the attempt has ended by its own decision, and not by an outage. It got the same outcomes as
// any that was cut off, so that one got no further.
func (a *Attempt) Concluded() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.edited = a.edited || a.trail.state&unsure != 0
	a.trail.state &^= unsure
}

// Epoch is part of the ids of all that the attempt sends.
func (a *Attempt) Epoch() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.trail.epoch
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
	if a.trail.state == 0 && a.pending == 0 && len(a.ofRound) == 0 {
		return
	}
	if a.trail.state&used != 0 || a.pending > 0 {
		a.trail.epoch++
	}
	for _, hash := range a.ofRound {
		delete(a.trail.calls, hash)
	}
	a.trail.state, a.trail.kept, a.edited = 0, nil, true
}

func (a *Attempt) edit(change func(*trail)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.trail)
	a.edited = true
}
