// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/transport"
)

// The peer sends all the time, and is behind with reading when the node stops.
func TestLastMessagesArriveAtAPeerThatSends(t *testing.T) {
	secure := with(newAuthority(t).good(t, "n", "127.0.0.1"))
	for name, change := range map[string]func(*Config){"TCP": nil, "TLS": secure} {
		t.Run(name, func(t *testing.T) {
			for range 10 {
				lastMessagesArrive(t, change)
			}
		})
	}
}

func lastMessagesArrive(t *testing.T, change func(*Config)) {
	const count = 3000
	got := 0
	a, b, ab, ba := tcpPair(t, change, func(transport.Peer, *transport.Signal) { got++ })
	a.deliver = func(transport.Peer, *transport.Signal) {}
	talked := make(chan struct{})
	go func() {
		defer close(talked)
		for !errors.Is(ba.Send(text(b.pid(1), a.pid(1), 1)), banyan.ErrNoConnection) {
		}
	}()
	for range count {
		push(t, ab, text(a.pid(1), b.pid(1), make([]byte, 200)))
	}
	l := ab.(*link)
	start := l.now()
	if err := l.t.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	inTime := l.now()-start < int64(drainTime) // nothing is promised to a peer that is slower
	if reason := a.next(t, "down").err; inTime && !errors.Is(reason, errStopped) {
		t.Errorf("the stopping node has lost its link: %v", reason)
	}
	b.next(t, "down")
	<-talked
	if inTime && got != count {
		t.Errorf("%d of %d messages have arrived", got, count)
	}
}
