// SPDX-License-Identifier: Apache-2.0

package goid

import (
	"runtime"
	"testing"
)

func TestUnlockedTellsLockedGoroutines(t *testing.T) {
	if !Tested {
		t.Skip("this build does not read the runtime's records")
	}
	Prepare()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if !Unlocked() {
			t.Error("a new goroutine is said to be locked")
		}
		runtime.LockOSThread()
		runtime.LockOSThread()
		if Unlocked() {
			t.Error("a locked goroutine is said to be free")
		}
		runtime.UnlockOSThread()
		if Unlocked() {
			t.Error("a goroutine that is still locked is said to be free")
		}
		runtime.UnlockOSThread()
		if !Unlocked() {
			t.Error("a goroutine that was unlocked is said to be locked")
		}
	}()
	<-ended
}
