// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"runtime"
	"time"
)

// Spinner decides whether a reader looks for the peer's answer before it goes to sleep. Where two processes answer each
// other, to wake a thread at each end takes longer than all the rest. A look is worth its processor time only if it
// mostly finds something. The zero value is ready; it belongs to the reader.
type Spinner struct {
	Armed bool // something was written in reply to what was read last
	skipper
}

const (
	lookTime = 100 * time.Microsecond // more than a peer that is awake takes for a short answer
	maxLooks = 2000                   // where time stands still, as in a test's bubble
)

// alone says that a peer on this machine could not run while we look.
var alone = runtime.NumCPU() < 2

// wanted reports whether to look now. It is asked once for each wait.
func (n *Spinner) wanted() bool {
	if !n.Armed || alone || !canYield {
		return false
	}
	n.Armed = false
	return n.due()
}

// look calls try until that succeeds or the time is up. In between it offers the processor to other threads, among
// which the peer's may be. Where they take it for long the look was in vain, too. Other goroutines it does not let run,
// as poll does: that would wake a thread each time.
func (n *Spinner) look(try func() bool) (found bool) {
	start := time.Now()
	inTime := true
	for i := 0; inTime && i < maxLooks; i++ {
		found = try()
		if found {
			break
		}
		yieldProcessor()
		inTime = time.Since(start) < lookTime
	}
	n.tried(found && inTime)
	return found
}
