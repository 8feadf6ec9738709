// SPDX-License-Identifier: Apache-2.0

//go:build unix

package dist

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/transport"
)

func TestLeaseMessageDoesNotWaitForWriter(t *testing.T) {
	l, _ := idleLink(t, Config{})
	l.asleep = false // the writer has been woken, and gets no CPU
	send := func(name banyan.Atom) {
		t.Helper()
		signal := &transport.Signal{Op: transport.OpSendName, From: l.t.nobody, To: banyan.PID{Node: l.peer}, Name: name}
		signal.Body.Value = 1
		if err := l.Send(signal); err != nil {
			t.Fatal(err)
		}
	}

	send("other")
	if l.bytesOut.Load() > 0 {
		t.Fatal("an ordinary message was not left to the writer")
	}
	send(term.Leases)
	if !l.q.empty() {
		t.Errorf("%d bytes wait for the writer", len(l.q.small))
	}
}
