// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

// forgettable is a connection that a firewall may forget: what is written at either end vanishes then.
type forgettable struct {
	net.Conn
	mu        sync.Mutex
	forgotten bool // guarded by mu
	once      sync.Once
	closed    chan struct{}
}

func (f *forgettable) Close() error {
	f.once.Do(func() { close(f.closed) })
	return f.Conn.Close()
}

func (f *forgettable) forget(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgotten = on
}

func (f *forgettable) is() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.forgotten
}

func (f *forgettable) Write(b []byte) (int, error) {
	if f.is() {
		return len(b), nil
	}
	return f.Conn.Write(b)
}

func (f *forgettable) Read(b []byte) (int, error) {
	for {
		n, err := f.Conn.Read(b)
		if !f.is() {
			return n, err
		}
		if err != nil { // the other end's goodbye vanishes, too
			<-f.closed
			return 0, net.ErrClosed
		}
	}
}

// friends are two linked nodes that show life, and the connection of their link. dial is called for each that is
// made later.
func friends(t *testing.T, dial func(net.Conn) net.Conn) (ta, tb *Transport, a, b *fakePort, conn *forgettable) {
	m := newMemory()
	m.dialled = func(c net.Conn) net.Conn {
		conn = &forgettable{Conn: c, closed: make(chan struct{})}
		return conn
	}
	ta, tb, a, b, ab, ba := connected(t, m, noPoll)
	m.mu.Lock()
	m.dialled = dial
	m.mu.Unlock()
	ab.(transport.Friend).Agreed(protocol.Version)
	ba.(transport.Friend).Agreed(protocol.Version)
	for _, t := range []*Transport{ta, tb} {
		t.Beat(200 * time.Millisecond)
	}
	pass(time.Second)
	return ta, tb, a, b, conn
}

// A firewall has forgotten the connection of a link, and new ones pass: the link is replaced within three seconds,
// without a word of anybody else.
func TestDeadLinkIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b, conn := friends(t, nil)
		conn.forget(true)
		start := time.Now()
		for _, p := range []*fakePort{a, b} {
			if e := p.next(t, "down"); !errors.Is(e.err, banyan.ErrNoConnection) {
				t.Error(e.err)
			}
		}
		ab, ba := a.next(t, "up").peer, b.next(t, "up").peer
		if d := time.Since(start); d > 3*time.Second {
			t.Errorf("after %v", d)
		}
		for _, s := range []struct {
			by       transport.Peer
			from, to *fakePort
		}{{ab, a, b}, {ba, b, a}} {
			if err := s.by.Send(text(s.from.pid(1), s.to.pid(1), 7)); err != nil {
				t.Fatal(err)
			}
			s.to.next(t, "signal")
		}
		pass(time.Minute)
		a.quiet(t)
		b.quiet(t)
	})
}

// The peer has lost the link, or was started anew under its name, and nothing of that has come through: it is
// linked again as soon.
func TestLinkThatThePeerHasForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, tb, a, b, conn := friends(t, nil)
		conn.forget(true)
		tb.linkTo("a@h").fail(errClosed)
		b.next(t, "down")
		start := time.Now()
		a.next(t, "down")
		a.next(t, "up")
		b.next(t, "up")
		if d := time.Since(start); d > 3*time.Second {
			t.Errorf("after %v", d)
		}
	})
}

// A pause of the network, or of the peer, costs no link: neither while nothing passes, nor when the peer answers on
// the new connection first.
func TestPauseCostsNoLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held sync.Mutex // nothing passes
		hold := func(c net.Conn) net.Conn { return &heldUpBoth{Conn: c, mu: &held} }
		m := newMemory()
		m.dialled = hold
		ta, tb, a, b, ab, ba := connected(t, m, noPoll)
		ab.(transport.Friend).Agreed(protocol.Version)
		ba.(transport.Friend).Agreed(protocol.Version)
		ta.Beat(200 * time.Millisecond)
		tb.Beat(200 * time.Millisecond)
		pass(time.Second)
		for _, d := range []time.Duration{time.Second, 1500 * time.Millisecond, 2 * time.Second, 5 * time.Second, 15 * time.Second} {
			held.Lock()
			pass(d)
			held.Unlock()
			pass(10 * time.Second)
			a.quiet(t)
			b.quiet(t)
		}
	})
}

// heldUpBoth is a connection through which nothing passes while mu is held.
type heldUpBoth struct {
	net.Conn
	mu *sync.Mutex
}

func (g *heldUpBoth) Write(b []byte) (int, error) {
	g.wait()
	return g.Conn.Write(b)
}

func (g *heldUpBoth) Read(b []byte) (int, error) {
	n, err := g.Conn.Read(b)
	g.wait()
	return n, err
}

func (g *heldUpBoth) wait() {
	for !g.mu.TryLock() {
		pass(time.Millisecond) // as a lock is no durable wait
	}
	g.mu.Unlock()
}

// What a node does not read because it is at work is not the peer's silence.
func TestOwnWorkIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ta, _, a, b, _ := friends(t, nil)
		working, done := make(chan bool), make(chan bool)
		b.deliver = func(transport.Peer, *transport.Signal) { working <- true; <-done }
		ta.linkTo("b@h").Send(text(a.pid(1), b.pid(1), 7))
		<-working
		for range 100 {
			pass(300 * time.Millisecond)
			a.quiet(t)
			b.quiet(t)
		}
		done <- true
		pass(time.Minute)
		a.quiet(t)
		b.quiet(t)
	})
}
