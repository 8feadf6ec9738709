// SPDX-License-Identifier: Apache-2.0

package calltrail

// A job that continues has rounds, each of which is new work.

// Use records that the attempt may have had an effect.
func (a *Attempt) Use() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.trail.used = true
	a.edited = true
}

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
	if t.used || a.pending > 0 {
		t.epoch++
	}
	for _, hash := range a.ofRound {
		delete(t.calls, hash)
	}
	t.used = false
	a.edited = true
}
