// SPDX-License-Identifier: Apache-2.0

//go:build unix

package launch

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
)

func TestClosedTerminalLeavesNothing(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("SIGHUP is ignored")
	}
	checkInterrupt(t.Context(), t, func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			t.Error(err)
		}
	})
}
