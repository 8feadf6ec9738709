// SPDX-License-Identifier: Apache-2.0

//go:build unix

package harness

import (
	"context"
	"io"
	"strings"
	"syscall"
	"testing"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

func TestOnlyUnexpectedExitIsACrash(t *testing.T) {
	g := New(t)
	p, err := g.Start(Cmd("sh", "-c", `read x; echo noise; echo "got $x"; printf reason >&2; exit 3`))
	Check(t, err)
	p.Kill()
	Check(t, g.Crashed())
	p, err = g.Start(p.Command)
	Check(t, err)
	Check(t, p.Send("tea"))
	wantError(t, g.Await(t.Context(), "nothing", func(context.Context) error { return io.EOF }), "reason")
	if got, err := p.Expect("got ", Timeout); got != "tea" {
		t.Errorf("got %q, %v", got, err)
	}
	_, err = p.Line(Timeout)
	wantError(t, err, "exit status 3")
}

func TestNothingHangs(t *testing.T) {
	_, err := Cmd("./absent").Start()
	wantError(t, err, "start absent")
	p := Start(t, Cmd("cat"))
	_, err = p.Line(0)
	wantError(t, err, "no line")
	wantError(t, p.Stop(syscall.SIGSTOP, 0), "still running")
	if log := Run(t, Cmd("sh", "-c", "seq 10000; head -c 5000000 /dev/zero")); len(log) != maxLog {
		t.Errorf("the log has %d bytes, want %d", len(log), maxLog)
	}
}
