// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// The thread may be in another namespace. So the handler keeps it during a call, and nobody else gets it afterwards.
func TestLockedThreadServesOnlyItsHandler(t *testing.T) {
	n := quietNode(t)
	_, other := spawnLab(t, n)
	threadOfCallee := ask{func(*banyan.Self) (int, error) { return syscall.Gettid(), nil }}
	for range 20 {
		l, ref := spawnLab(t, n)
		var thread int
		in(t, n, ref, func(self *banyan.Self) {
			runtime.LockOSThread()
			thread = syscall.Gettid()
			callee, err := banyan.Call(self, other, threadOfCallee)
			if after := syscall.Gettid(); err != nil || callee == thread || after != thread {
				t.Errorf("thread %d called %d, and continued on %d: %v", thread, callee, after, err)
			}
		})
		next(t, l.ended)
		if thread == os.Getpid() {
			continue // Go parks the main thread for ever
		}
		for tries := 0; syscall.Tgkill(os.Getpid(), thread, 0) == nil; tries++ {
			if tries == 10_000 {
				t.Fatalf("thread %d has not exited", thread)
			}
			<-time.After(time.Millisecond)
		}
	}
}
