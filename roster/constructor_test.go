// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// A constructor may succeed although it was interrupted. Its key then moves only after Terminate has returned.
func TestKeyMovesAfterItsInterruptedStartHasExited(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		finish := make(chan struct{})
		w.setConstructor(func(self *banyan.Self, _ string) error {
			if self.Node().Name() == "a@sim" {
				<-finish
			}
			return nil
		})
		const keys = 10
		for i := range keys {
			w.check(w.jobs.Add(w.on("a@sim"), fmt.Sprint("k", i), job{Cleanup: time.Second}))
		}
		w.join("b@sim")
		pass(3 * time.Second)
		close(finish)
		pass(3 * time.Second)
		w.expectNoOverlap()
		w.placement(keys)
		if w.runningOn("b@sim") == 0 {
			w.t.Error("no key has moved")
		}
	})
}
