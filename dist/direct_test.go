// SPDX-License-Identifier: Apache-2.0

//go:build unix

package dist

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/socket"
	"github.com/banyan-go/banyan/internal/transport"
)

// What a sender cannot write at once the writer writes, before everything else.
func TestWriteNowLeavesTheRest(t *testing.T) {
	l, there := idleLink(t, Config{})
	first, second := bytes.Repeat([]byte{1}, 32<<20), bytes.Repeat([]byte{2}, 1000)
	l.mu.Lock()
	l.q.small = first
	l.writeNow()
	if len(l.q.rest) == 0 || len(l.q.rest) >= len(first) || l.asleep {
		t.Fatalf("%d of %d bytes left, the writer sleeps: %v", len(l.q.rest), len(first), l.asleep)
	}
	l.q.small = append(l.q.small, second...)
	l.mu.Unlock()
	ended := make(chan struct{})
	go func() { l.write(); close(ended) }()
	got := make([]byte, len(first)+len(second))
	if _, err := io.ReadFull(there, got); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got[:len(first)], first) || !bytes.Equal(got[len(first):], second) {
		t.Error("not what was sent")
	}
	l.fail(errStopped)
	<-ended
	if socket.NewDirect(holdConn{}) != nil {
		t.Error("what is not TCP cannot be written directly")
	}
}

// A sender writes on an idle link, and when it is its turn; one in a crowd does not.
func TestWhoWrites(t *testing.T) {
	l := &link{t: &Transport{}, direct: &socket.Direct{}, asleep: true}
	at := func(wrote, read int64) { // times ago, as lastWrite
		now := l.now()
		l.wroteAt = now - wrote
		l.lastWrite.Store(now - wrote)
		l.lastRead.Store(now - read)
	}
	l.began = l.began.AddDate(2000, 0, 0)
	const long, short = int64(1e9), -int64(1e12) // "short": not quiet, whatever this machine does between
	at(long, 2*long)
	if !l.lies() {
		t.Error("an idle link")
	}
	at(short, short-1)
	if !l.lies() {
		t.Error("the peer has answered since")
	}
	at(short, long)
	if l.lies() || l.crowded != patience {
		t.Error("in a crowd")
	}
	at(long, 2*long)
	for range patience {
		if l.lies() {
			t.Fatal("after a crowd")
		}
	}
	if !l.lies() {
		t.Error("patience is over")
	}
	l.writing = true
	if l.lies() {
		t.Error("somebody writes")
	}
}

// Who found the buffer full is woken by whatever empties it: a sender that writes himself, too.
func TestWriteNowMakesRoom(t *testing.T) {
	l, _ := idleLink(t, Config{LinkBuffer: 4 << 10})
	from := banyan.PID{Node: "a@127.0.0.1", ID: 7, Creation: 1}
	s := transport.Signal{Op: transport.OpSend, From: from, To: banyan.PID{Node: "b@127.0.0.1", ID: 7, Creation: 1}, Body: transport.Body{Value: make([]byte, 1000)}}
	s.Soon = true // they wait for Flush
	var err error
	for i := 0; i < 100 && err == nil; i++ {
		err = l.Send(&s)
	}
	if err != banyan.ErrLinkFull {
		t.Fatal(err)
	}
	woken := false
	l.OnRoom(func() { woken = true })
	if woken {
		t.Fatal("woken while it was full")
	}
	l.Flush()
	if !woken {
		t.Error("a sender waits for room that there is")
	}
	if err := l.Send(&s); err != nil {
		t.Error(err)
	}
}

// loopbackPair is the two ends of a TCP connection.
func loopbackPair(t *testing.T) (here, there net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	here, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if there, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { here.Close(); there.Close() })
	return here, there
}

// idleLink is a link over TCP whose writer sleeps, and the other end of the connection.
func idleLink(t *testing.T, cfg Config) (l *link, there net.Conn) {
	t.Helper()
	here, there := loopbackPair(t)
	p := newFakePort("a@127.0.0.1")
	tr := New(cfg)
	tr.cfg = tr.cfg.withDefaults()
	tr.name, tr.port, tr.nobody = p.name, p, banyan.PID{Node: p.name}
	l = tr.newLink(here, peerOf(rawSide("b@127.0.0.1", "")))
	l.asleep, l.writing = true, false
	return l, there
}

// A link that was busy gives its large buffers back when it lies idle, and what grows beyond a few messages gets one that
// is large enough at once.
func TestOutgoingBuffersAreUsedAgain(t *testing.T) {
	var spares spareBuffers
	q := queue{limit: 1 << 20, spares: &spares}
	message := item{data: make([]byte, 1000)}
	sizes := map[int]bool{}
	for range 1000 {
		if _, err := q.put(banyan.PID{ID: 1}, message, true); err != nil {
			t.Fatal(err)
		}
		if len(q.small) > maxNow {
			sizes[cap(q.small)] = true
		}
	}
	if len(sizes) > 2 {
		t.Errorf("it has grown in %d steps", len(sizes))
	}
	b := q.take(nil)
	if b = spares.keep(b, keepBuffer); b != nil {
		t.Error("an idle link keeps a large buffer")
	}
	if small := make([]byte, 0, 100); cap(spares.keep(small, keepBuffer)) != 100 {
		t.Error("and no small one")
	}
}

// A link is found before the last word of its handshake is out. Until it runs nobody writes, however much waits.
func TestNobodyWritesBeforeTheLinkRuns(t *testing.T) {
	l, there := idleLink(t, Config{})
	l = l.t.newLink(l.conn, peerOf(rawSide("b@127.0.0.1", "")))
	s := transport.Signal{Op: transport.OpSend, From: banyan.PID{Node: "a@127.0.0.1", ID: 7, Creation: 1},
		To: banyan.PID{Node: "b@127.0.0.1", ID: 7, Creation: 1}, Body: transport.Body{Value: make([]byte, 1000)}}
	for range 2 * muchSmall / 1000 {
		if err := l.Send(&s); err != nil {
			t.Fatal(err)
		}
	}
	l.Flush()
	waiting := len(l.q.small)
	if n := l.bytesOut.Load(); n > 0 || waiting < 2*muchSmall {
		t.Errorf("%d bytes were written, %d wait", n, waiting)
	}
	ended := make(chan struct{})
	go func() { l.write(); close(ended) }()
	if _, err := io.ReadFull(there, make([]byte, waiting)); err != nil {
		t.Error(err)
	}
	l.fail(errStopped)
	<-ended
}

// Where senders have written all there was, the writer sleeps on: the clock gives the buffers back. And a buffer is as large
// as what waits needs, not as what may wait.
func TestBuffersOfLargeLimits(t *testing.T) {
	l, _ := idleLink(t, Config{LinkBuffer: 1 << 50})
	l.mu.Lock()
	for range 2 * muchSmall / 1000 {
		if _, err := l.q.put(banyan.PID{ID: 1}, item{data: make([]byte, 1000)}, true); err != nil {
			t.Fatal(err)
		}
	}
	if n := cap(l.q.small); n > 2<<20 {
		t.Errorf("a buffer of %d bytes", n)
	}
	l.spare, l.q.small = l.q.small[:0], nil
	l.mu.Unlock()
	l.tidy()
	if l.spare != nil {
		t.Errorf("an idle link keeps %d bytes", cap(l.spare))
	}
}

// Another goroutine that reads on tells the same near of what is written, which the socket's reads ask.
func TestLooksGoOnBehindASlowMessage(t *testing.T) {
	p := newFakePort("a@h")
	tr := New(Config{})
	tr.cfg, tr.port = tr.cfg.withDefaults(), p
	rd := newReader(tr.newLink(holdConn{}, peerOf(rawSide("b@h", ""))))
	if next := rd.successor(&slowMessage{}); next.near != rd.near {
		t.Error("reads do not learn that something was written")
	}
}

// countedBlob counts how often it is encoded.
type countedBlob struct {
	Data    []byte
	encoded *int
}

func (b countedBlob) MarshalTerm() (any, error) {
	*b.encoded++
	return b.Data, nil
}

// A sender retries after ErrLinkFull, so encoding a message that is then refused would copy it twice.
func TestRefusedLargeMessageIsNotEncoded(t *testing.T) {
	for _, size := range []int{100 << 10, 600 << 10, 1 << 20, 3 << 20} {
		l, _ := idleLink(t, Config{})
		l.q.cut = true
		l.writing = true // nothing leaves the queue
		encoded, sent := 0, 0
		blob := countedBlob{bytes.Repeat([]byte{1}, size), &encoded}
		from, to := banyan.PID{Node: "a@127.0.0.1", ID: 7, Creation: 1}, banyan.PID{Node: "b@127.0.0.1", ID: 7, Creation: 1}
		for l.Send(text(from, to, blob)) == nil {
			sent++
		}
		if sent == 0 || encoded != sent {
			t.Fatalf("%d messages of %d bytes were encoded %d times", sent, size, encoded)
		}
		clear(blob.Data)
		if queued := l.q.streams[from].items[0].data; queued[len(queued)-1] != 1 {
			t.Error("the queue refers to the sender's buffer")
		}
	}
}
