// SPDX-License-Identifier: Apache-2.0

//go:build unix

package dist

import (
	"context"
	"io"
	"testing"

	"github.com/banyan-go/banyan"
)

// A peer that sends, and reads only later, gets all that a stopping node has written, and then a clean end.
// The link has no writer goroutine here, so the test needs direct writes, which only Unix has.
func TestShutdownDoesNotResetTheConnection(t *testing.T) {
	l, there := idleLink(t, Config{})
	from, to := banyan.PID{Node: "a@h", ID: 7}, banyan.PID{Node: "b@h", ID: 7}
	if _, err := there.Write(make([]byte, tickSize)); err != nil { // this stays unread, so a close would reset
		t.Fatal(err)
	}
	push(t, l, text(from, to, "last words"))
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		l.shutdown(ctx)
	}()
	if got, err := io.ReadAll(there); err != nil || len(got) == 0 {
		t.Errorf("%d bytes, and then: %v", len(got), err)
	}
	written := l.bytesOut.Load()
	_ = l.Send(text(from, to, "too late"))
	if l.bytesOut.Load() != written {
		t.Error("it has written behind its end")
	}
	cancel() // the peer never closes
	<-over
	if l.reason != errStopped {
		t.Errorf("the link's reason is %v", l.reason)
	}
}
