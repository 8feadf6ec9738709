// SPDX-License-Identifier: Apache-2.0

//go:build unix

package launch

import (
	"errors"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"testing"
	"time"
)

func TestClosedTerminalLeavesNothing(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("SIGHUP is ignored")
	}
	out := &output{want: regexp.MustCompile(`node c is pid`), seen: make(chan []string, 1)}
	o := options(t, out)
	o.Least = time.Hour
	go func() {
		<-out.seen
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			t.Error(err)
		}
	}()
	if err := Run(t.Context(), o); !errors.Is(err, ErrInterrupted) {
		t.Errorf("got %v, want ErrInterrupted\n%s", err, out)
	}
	noneLeft(t, out.String())
}
