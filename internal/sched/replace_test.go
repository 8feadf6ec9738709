// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"iter"
	"testing"

	"github.com/banyan-go/banyan/internal/goid"
)

// Lend relies on this behaviour of iter.Pull, which Go does not promise: see package goid.
func TestGoroutineReplacesAnother(t *testing.T) {
	if !goid.Tested {
		t.Skip("this build does not lend goroutines")
	}
	c := &Coro{}
	runs, replaced := make(chan struct{}), make(chan struct{})
	go func() {
		c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
			c.yield = yield
			close(runs)
			<-replaced
			c.next() // returns to the replacement
		})
		c.enter()
		close(replaced)
	}()
	<-runs
	if !c.replace() || c.yield(struct{}{}) {
		t.Error("the coroutine did not return to the goroutine that replaced its caller")
	}
}
