// SPDX-License-Identifier: Apache-2.0

package place

import (
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// exitState is what a stop or a failure needs. It is guarded by activation.mu.
type exitState struct {
	callsLeft int // running: if positive, it stops after so many more calls

	abandoned     error // why a turn was cut short
	abandonedTurn uint64

	failures   int           // of saves, in a row
	saveBy     time.Time     // until when a failed save is retried; zero: no limit
	checkpoint *store.Record // terminating: the state before Terminate, if that is not saved yet
	lastTurn   bool          // Terminate has begun, and what it changes is to be saved
	final      bool          // no further record will be staged
	lost       error         // why changes that should have been saved were not

	exited time.Time // from flushing on
}

// exiting returns a.exit, which it allocates if necessary. With mu held.
func (a *activation) exiting() *exitState {
	if a.exit == nil {
		a.exit = &exitState{}
	}
	return a.exit
}

// countCall reports whether a call is the last that admit has allowed. x may be nil.
func (x *exitState) countCall() (last bool) {
	if x == nil || x.callsLeft == 0 {
		return false
	}
	x.callsLeft--
	return x.callsLeft == 0
}

// taints reports whether a reply may have been prompted by a turn that was cut short, as any reply from another
// goroutine may. x may be nil.
func (x *exitState) taints(o output) bool {
	return x != nil && x.abandoned != nil && (o.outside || o.turn == x.abandonedTurn)
}

// failedSaves returns how many saves have failed in a row. x may be nil.
func (x *exitState) failedSaves() int {
	if x == nil {
		return 0
	}
	return x.failures
}

// saved is called when a save has succeeded. x may be nil.
func (x *exitState) saved() {
	if x != nil {
		x.failures = 0
	}
}

// savesTerminate reports whether Terminate has begun, and what it changes is to be saved. x may be nil.
func (x *exitState) savesTerminate() bool { return x != nil && x.lastTurn }
