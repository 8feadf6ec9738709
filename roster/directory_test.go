// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
)

// A caller has found that a process cannot be reached. It waits through a repeat of the old location, and accepts the
// same process once that has returned.
func TestCallerWaitsUntilTheLocationHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d directory
		pid := banyan.PID{Node: "b@sim"}
		running := location{args: []byte{1}, pid: pid}
		d.open(banyan.PID{Node: "a@sim"}, nil)
		d.setState(true, "", nil)
		d.publish("k", running)
		d.markGone("k", pid)
		result := make(chan error, 1)
		go func() {
			_, err := d.find(t.Context(), "k", []banyan.PID{pid})
			result <- err
		}()
		for _, l := range []location{running, {args: running.args}, running} {
			synctest.Wait()
			if len(result) > 0 {
				t.Fatalf("it has returned early: %v", <-result)
			}
			d.publish("k", l)
		}
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
