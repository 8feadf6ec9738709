// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/banyan-go/banyan/internal/guard"
)

// transport carries memberlist's packets and streams over a Network.
type transport struct {
	net     Network
	keys    keyring
	me      hello // without nonce; its code is what callers are answered with
	ip      net.IP
	port    int
	log     *slog.Logger
	refused *limiter
	pacer   *pacer

	listener net.Listener
	socket   net.PacketConn
	packets  chan *memberlist.Packet
	streams  chan net.Conn

	ctx    context.Context // ends with Shutdown
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	conns   map[net.Conn]struct{} // all that are open; guarded by mu
	callers []caller              // who is in the handshake, by arrival; guarded by mu
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

const (
	// handshakeTime bounds a handshake.
	handshakeTime = 3 * time.Second
	// maxSetups is how many callers may be in the handshake, maxSetupsOf how many of one host. If there are more, the one is closed that
	// came first: callers that say nothing are not to keep out others.
	maxSetups, maxSetupsOf = 64, 32
	// maxPacket is larger than any packet that memberlist sends.
	maxPacket = 64 << 10
)

func (t *transport) start() {
	t.wg.Add(2)
	go t.receive()
	go t.accept()
}

func (t *transport) receive() {
	defer t.wg.Done()
	buf := make([]byte, maxPacket)
	for {
		n, from, err := t.socket.ReadFrom(buf)
		if t.ctx.Err() != nil {
			return
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			continue // a socket for packets tells of what happened to earlier ones
		}
		if n == 0 {
			continue
		}
		t.pacer.observe(buf[:n])
		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: time.Now()}
		select {
		case t.packets <- p:
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *transport) accept() {
	defer t.wg.Done()
	for {
		c, err := t.listener.Accept()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			select { // out of files, perhaps
			case <-time.After(100 * time.Millisecond):
				continue
			case <-t.ctx.Done():
				return
			}
		}
		if !t.track(c) {
			return
		}
		t.setUp(c)
		go func() {
			defer t.wg.Done()
			defer t.setUpDone(c)
			t.greet(c)
		}()
	}
}

// caller is one in the handshake.
type caller struct {
	conn net.Conn
	host string
}

// setUp lets a caller into the handshake.
func (t *transport) setUp(c net.Conn) {
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // an address that is none is one host
	t.mu.Lock()
	defer t.mu.Unlock()
	of := func(other caller) bool { return other.host == host }
	n := 0
	for _, other := range t.callers {
		if of(other) {
			n++
		}
	}
	gone := -1
	switch {
	case n >= maxSetupsOf:
		gone = slices.IndexFunc(t.callers, of)
	case len(t.callers) >= maxSetups:
		gone = 0
	}
	if gone >= 0 {
		t.callers[gone].conn.Close()
		t.callers = slices.Delete(t.callers, gone, gone+1)
	}
	t.callers = append(t.callers, caller{c, host})
}

// setUpDone ends that: it stays, or has gone.
func (t *transport) setUpDone(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.callers, func(other caller) bool { return other.conn == c }); i >= 0 {
		t.callers = slices.Delete(t.callers, i, i+1)
	}
}

// stream is a connection that memberlist has, until it closes it.
type stream struct {
	net.Conn
	t *transport
}

// Close ends it.
func (s stream) Close() error {
	s.t.untrack(s.Conn)
	return s.Conn.Close()
}

// track notes a connection, for Shutdown; with true it counts in wg.
func (t *transport) track(c net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		c.Close()
		return false
	}
	t.conns[c] = struct{}{}
	t.wg.Add(1)
	return true
}

func (t *transport) untrack(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.conns, c)
}

// greet shakes hands with a caller.
func (t *transport) greet(raw net.Conn) {
	c := stream{raw, t}
	c.SetDeadline(time.Now().Add(handshakeTime))
	peer, err := answer(c, t.keys, t.hello(t.me.code))
	if err != nil {
		c.Close()
		if peer.id.Name != "" && (errors.Is(err, ErrOtherCluster) || errors.Is(err, ErrSecret)) { // not one that gave up waiting
			t.refuse(peer, c.RemoteAddr().String(), err)
		}
		return
	}
	if peer.code != purposeGossip {
		c.Close()
		return
	}
	c.SetDeadline(time.Time{})
	t.setUpDone(raw) // before others may send it away
	select {
	case t.streams <- c:
	case <-t.ctx.Done():
		c.Close()
	}
}

func (t *transport) refuse(peer hello, addr string, err error) {
	if !t.refused.allow(peer.cluster + "\x00" + peer.id.Name) {
		return
	}
	t.log.Warn("refused a node that does not belong to this cluster", "peer", peer.id.Name, "addr", addr, "its_cluster", peer.cluster,
		"cluster", t.me.cluster, "error", err)
}

func (t *transport) hello(code byte) hello {
	h := t.me
	h.code = code
	rand.Read(h.nonce[:])
	return h
}

// RefusedError says who did not get together with this node, and why: ErrOtherCluster, ErrSecret or ErrProtocol.
type RefusedError struct {
	Addr, Cluster, Name string // of who answered, as far as it said
	Mine                string // this node's cluster
	Err                 error
}

// Error names both.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("node %q of cluster %q at %s: %v (this node's cluster is %q)", e.Name, e.Cluster, e.Addr, e.Err, e.Mine)
}

// Unwrap is the reason.
func (e *RefusedError) Unwrap() error { return e.Err }

// dial connects and shakes hands.
func (t *transport) dial(ctx context.Context, addr string, purpose byte) (_ net.Conn, id ID, err error) {
	raw, err := t.connect(ctx, addr)
	if err != nil {
		return nil, ID{}, err
	}
	if !t.track(raw) {
		return nil, ID{}, net.ErrClosed
	}
	defer t.wg.Done()
	c := stream{raw, t}
	deadline := time.Now().Add(handshakeTime)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	c.SetDeadline(deadline)
	// Who gives up does not wait for an answer.
	stop := context.AfterFunc(ctx, func() { raw.SetDeadline(time.Unix(1, 0)) })
	peer, err := call(c, t.keys, t.hello(purpose))
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err == nil && peer.id == t.me.id {
		err = ErrSelf
	}
	if err != nil {
		c.Close()
		if errors.Is(err, ErrOtherCluster) || errors.Is(err, ErrSecret) || errors.Is(err, ErrProtocol) {
			err = &RefusedError{Addr: addr, Cluster: peer.cluster, Name: peer.id.Name, Mine: t.me.cluster, Err: err}
		}
		return nil, peer.id, err
	}
	c.SetDeadline(time.Time{})
	return c, peer.id, nil
}

// FinalAdvertiseAddr is our address.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return t.ip, t.port, nil }

// WriteTo sends a packet.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends a packet.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", a.Addr) // always an IP: it came from FinalAdvertiseAddr
	if err != nil {
		return time.Time{}, err
	}
	t.pacer.observe(b)
	now := time.Now()
	_, err = t.socket.WriteTo(b, to)
	return now, err
}

// PacketCh has the packets that came.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// DialTimeout opens a stream.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a stream to a node. If another instance answers, the one that was meant is gone.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if p := t.pacer; p.doze.Paused() { // memberlist's timer for push/pull cannot be paused, so its loop waits here
		p.doze.Sleep(t.ctx, p.timing.PushPull)
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	c, id, err := t.dial(ctx, a.Addr, purposeGossip)
	if err == nil && a.Name != "" && a.Name != id.String() {
		c.Close()
		return nil, fmt.Errorf("%s answers for %s", id, a.Name)
	}
	return c, err
}

// StreamCh has the streams that others opened.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// shutdownTime bounds how long the end waits for a user's Network.
const shutdownTime = time.Second

// Shutdown ends everything and waits for it. What a user's Network does not let go is left to itself.
func (t *transport) Shutdown() error {
	t.cancel()
	ended := guard.Go(func() {
		t.mu.Lock()
		conns := slices.Collect(maps.Keys(t.conns))
		t.mu.Unlock()
		for _, c := range conns {
			c.Close()
		}
		t.listener.Close()
		t.socket.Close()
		t.wg.Wait()
	})
	limit := time.NewTimer(shutdownTime)
	defer limit.Stop()
	select {
	case <-ended:
	case <-limit.C:
		t.log.Warn("gossip network did not shut down: a connection or a call to Network is blocked")
	}
	return nil
}
