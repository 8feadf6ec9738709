// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/dist/internal/handshake"
)

// crossedCall is the node b@h, which has challenged a caller a@h. The test plays both connections of a@h.
type crossedCall struct {
	node     *Transport
	port     *fakePort
	call     *caller      // from a@h to the node
	listener net.Listener // of a@h
	dialled  chan error   // what came of the node's own attempt
}

func newCrossedCall(t *testing.T) *crossedCall {
	m := newMemory()
	x := &crossedCall{dialled: make(chan error, 1)}
	x.node, x.port = begin(t, m, "b@h", noPoll)
	var err error
	x.listener, err = m.Listen("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.listener.Close() })
	port, err := portOf(x.listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	m.Register(t.Context(), "a", port, false)
	x.call = &caller{t: t, c: dialRaw(t, m, "b")}
	x.call.say(handshake.NewDialler(rawSide("a@h", "monster"), "b@h").Start())
	x.call.hear("sok")
	x.call.challenge = binary.BigEndian.Uint32(x.call.hear("N")[9:])
	return x
}

// dial has the node call a@h, and gives that connection.
func (x *crossedCall) dial(t *testing.T) *caller {
	go func() {
		_, err := x.node.Peer(t.Context(), "a@h")
		x.dialled <- err
	}()
	conn, err := x.listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &caller{t: t, c: conn}
}

// prove sends the caller's digest, and lets the node do with it what it wants.
func (x *crossedCall) prove() {
	x.call.say("r", uint32(9), handshake.Digest("monster", x.call.challenge))
	synctest.Wait()
}

// wantOneLink checks that the node has one link, and has lost none.
func (x *crossedCall) wantOneLink(t *testing.T) {
	t.Helper()
	if err := <-x.dialled; err != nil {
		t.Error("who waited for the link:", err)
	}
	x.port.next(t, "up")
	synctest.Wait()
	x.port.quiet(t)
}

// OTP gives up its own call when it reads a greater name, however far that call has come.
func TestErlangGivesUpItsProvenCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCrossedCall(t)
		attempt := x.dial(t)
		attempt.hear("N")
		x.prove()
		x.call.c.Close()
		attempt.say("sok_simultaneous")
		attempt.say("N", handshake.Hidden, uint32(77), uint32(5), uint16(3), "a@h")
		if reply := attempt.hear("r"); !t.Failed() {
			attempt.say("a", handshake.Digest("monster", binary.BigEndian.Uint32(reply[1:])))
		}
		x.wantOneLink(t)
	})
}

// A proven call gets its link when the node's own attempt is refused, as by a Banyan node, or fails.
func TestProvenCallOutlivesTheAttempt(t *testing.T) {
	for name, end := range map[string]func(*caller){
		"refused": func(attempt *caller) { attempt.say("snok") },
		"closed":  func(attempt *caller) { attempt.c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newCrossedCall(t)
				attempt := x.dial(t)
				attempt.hear("N")
				x.prove()
				end(attempt)
				x.call.hear("a")
				x.wantOneLink(t)
			})
		})
	}
}

// An attempt that begins when a call is proven, and its link is not up yet, does not say the node's name.
func TestAttemptYieldsToAProvenCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCrossedCall(t)
		announced := make(chan *event) // the link is not up until this is read
		events := x.port.events
		x.port.events = announced
		x.prove()
		attempt := x.dial(t)
		said := make(chan []byte, 1)
		go func() {
			b, _ := io.ReadAll(attempt.c)
			said <- b
		}()
		synctest.Wait()
		events <- <-announced
		x.call.hear("a")
		x.port.events = events
		if b := <-said; len(b) > 0 {
			t.Errorf("the attempt said %q", b)
		}
		x.wantOneLink(t)
	})
}
