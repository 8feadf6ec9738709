// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/dist/internal/shm"
	"github.com/banyan-go/banyan/etf"
)

// neighbour is one end of a link between two Banyan nodes over loopback.
type neighbour struct {
	*fakePort
	link *link
	peer *neighbour
	gate sync.RWMutex // the reader needs it to deliver
}

func neighbours(t *testing.T, changeA, changeB func(*Config)) (a, b *neighbour) {
	t.Helper()
	if !shm.Supported() {
		t.Skip("no rings on this processor")
	}
	names := localNames{newMemory()}
	start := func(name banyan.Atom, change func(*Config)) (*neighbour, *Transport) {
		n := &neighbour{fakePort: newFakePort(name)}
		n.deliver = func(p banyan.Peer, s *banyan.Signal) {
			n.gate.RLock()
			defer n.gate.RUnlock()
			n.events <- &event{what: "signal", peer: p, signal: *s}
		}
		return n, beginOn(t, nil, n.fakePort, func(c *Config) {
			if c.Names = names; change != nil {
				change(c)
			}
		})
	}
	a, ta := start("a@127.0.0.1", changeA)
	b, _ = start("b@127.0.0.1", changeB)
	if _, err := ta.Peer(t.Context(), b.name); err != nil {
		t.Fatal(err)
	}
	a.peer, b.peer = b, a
	for _, n := range []*neighbour{a, b} {
		n.link = n.next(t, "up").peer.(*link)
		n.link.Agreed(friendVersion)
	}
	return a, b
}

// pass sends a message, and sees that it arrives.
func (n *neighbour) pass(t *testing.T, b []byte) {
	t.Helper()
	push(t, n.link, text(n.pid(1), n.peer.pid(1), b))
	if got, _ := n.peer.next(t, "signal").signal.Body.Value.([]byte); !bytes.Equal(got, b) {
		t.Fatalf("%d bytes have changed on the way", len(b))
	}
}

// askForRing sends enough for a ring, and reports whether there is one after the answer.
func (n *neighbour) askForRing(t *testing.T) bool {
	t.Helper()
	n.pass(t, bytes.Repeat([]byte("ring"), ringAfter/4+1))
	n.pass(t, []byte("behind the request"))
	n.peer.pass(t, []byte("behind the answer"))
	return n.link.t.Links()[0].SharedMemory
}

func (n *neighbour) mustHaveRing(t *testing.T) {
	t.Helper()
	if !n.askForRing(t) {
		t.Fatalf("%s has no ring", n.name)
	}
}

func (n *neighbour) ringCount() int { return int(n.link.t.rings.n.Load()) }

// Both nodes send messages of all sizes from several senders, borrowed and copied, while the rings come to be.
func TestRingKeepsBytesAndOrder(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	const senders, each = 3, 24
	source := newUpload(1, 6<<20)
	message := func(sender uint32, i int) upload {
		chance := rand.New(rand.NewPCG(uint64(sender), uint64(i)))
		body := source.Body[i:][:chance.IntN(5<<20)>>chance.IntN(8)]
		return upload{source.Before, body, source.Behind}
	}
	var wg sync.WaitGroup
	for _, n := range []*neighbour{a, b} {
		for sender := range uint32(senders) {
			wg.Go(func() {
				for i := range each {
					u := message(2+sender, i)
					u.Body = bytes.Clone(u.Body)
					s := u.signal(n.pid(2+sender), n.peer.pid(1))
					s.MayWait = i%3 > 0
					push(t, n.link, s)
					clear(u.Body)
					push(t, n.link, text(s.From, s.To, i))
				}
			})
		}
	}
	wg.Wait()
	for _, n := range []*neighbour{a, b} {
		next := map[uint32]int{}
		for range 2 * senders * each {
			s := n.next(t, "signal").signal
			i := next[s.From.ID]
			if i%2 == 0 && !message(s.From.ID, i/2).is(s.Body.Value) || i%2 == 1 && s.Body.Value != i/2 {
				t.Fatalf("message %d of %v is not what was sent", i, s.From)
			}
			next[s.From.ID]++
		}
	}
	a.mustHaveRing(t)
	b.mustHaveRing(t)
}

// The connection gets the head of a fragment, and the ring its bytes. What is not worth a slot, or fits none, stays.
func TestRingCarriesTheBytes(t *testing.T) {
	_, out, _ := ringReader(t)
	for size, inRing := range map[int]bool{minInRing - 1: false, frame.PieceSize: true, shm.SlotSize + 1: false} {
		var b batch
		p := piece{head: frame.AppendPieceHead(make([]byte, 4), false, 1, 1), data: make([]byte, size)}
		b.addPiece(out, p, p.data)
		if n := len(bytes.Join(b.buffers, nil)); (n < size) != inRing || (b.ringBytes == size) != inRing {
			t.Errorf("of %d bytes, %d go over the connection and %d into the ring", size, n, b.ringBytes)
		}
	}
}

func TestBytesInARingAreCounted(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.mustHaveRing(t)
	if b.link.t.Links()[0].SharedMemory {
		t.Error("the node that has sent little has a ring")
	}
	const size = 8 << 20
	a.pass(t, make([]byte, size))
	a.link.drain(t.Context())
	if out, in := a.link.t.Stats().BytesOut, b.link.t.Stats().BytesIn; in < ringAfter+size || out != in {
		t.Errorf("%d bytes out, %d in", out, in)
	}
}

func noSharedMemory(c *Config) { c.NoSharedMemory = true }

func TestLinksWithoutARing(t *testing.T) {
	secure := with(newAuthority(t).good(t, "n", "127.0.0.1"))
	proxy := &proxied{t: t}
	for name, c := range map[string]struct{ writer, reader func(*Config) }{
		"the writer refuses": {noSharedMemory, nil},
		"the reader refuses": {nil, noSharedMemory},
		"TLS":                {secure, secure},
		"a proxy":            {func(c *Config) { c.Network = proxy }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := neighbours(t, c.writer, c.reader)
			if a.askForRing(t) || a.askForRing(t) || a.ringCount()+b.ringCount() != 0 {
				t.Errorf("%d and %d rings", a.ringCount(), b.ringCount())
			}
		})
	}
	if n := proxy.bytes.Load(); n < 2*ringAfter {
		t.Errorf("the proxy has seen %d bytes", n)
	}
}

// proxied dials through a proxy on loopback.
type proxied struct {
	TCP
	t     *testing.T
	bytes atomic.Int64 // from who dials
}

func (p *proxied) Write(b []byte) (int, error) {
	p.bytes.Add(int64(len(b)))
	return len(b), nil
}

func (p *proxied) Dial(ctx context.Context, addr string) (net.Conn, error) {
	near, far := loopbackPair(p.t)
	target, err := p.TCP.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	p.t.Cleanup(wg.Wait)
	wg.Go(func() { _, _ = io.Copy(target, io.TeeReader(far, p)); target.Close() })
	wg.Go(func() { _, _ = io.Copy(far, target); far.Close() })
	return near, nil
}

func TestRingsAreBounded(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.link.t.rings.n.Add(maxRings)
	if a.askForRing(t) || b.askForRing(t) || a.ringCount() != maxRings || b.ringCount() != 0 {
		t.Fatalf("%d and %d rings", a.ringCount(), b.ringCount())
	}
	a.link.t.rings.give()
	a.mustHaveRing(t)
}

// A node that does not know rings gives no answer. The link works on, and the request ends with it.
func TestRingRequestWithoutAnswer(t *testing.T) {
	l, _ := idleLink(t, Config{})
	l.friend.Store(true)
	l.writing = true
	l.wantRing(ringAfter)
	asked := len(l.q.small)
	l.wantRing(ringAfter)
	if asked == 0 || len(l.q.small) != asked || l.rings.request == nil {
		t.Fatalf("requests of %d and %d bytes", asked, len(l.q.small)-asked)
	}
	l.fail(errStopped)
	if l.rings.request != nil || l.t.rings.n.Load() != 0 {
		t.Error("the request has outlived its link")
	}
}

func TestErlangIsNotAskedForARing(t *testing.T) {
	l, _ := idleLink(t, Config{})
	l.writing = true
	if l.wantRing(ringAfter); len(l.q.small) > 0 || l.rings.request != nil {
		t.Error("it was asked")
	}
}

// stall stops the peer's reader, and sends until the link is full. It gives how many messages that were.
func (n *neighbour) stall(t *testing.T, u upload) (sent int) {
	t.Helper()
	n.peer.gate.Lock()
	push(t, n.link, text(n.pid(1), n.peer.pid(1), "the reader stops at this"))
	for ; sent < 100; sent++ {
		if err := n.link.Send(u.signal(n.pid(1), n.peer.pid(1))); errors.Is(err, banyan.ErrLinkFull) {
			return sent
		} else if err != nil {
			t.Error(err)
		}
	}
	t.Error("the link takes messages without end")
	return sent
}

func TestFullRingKeepsNoSenderAndLosesNothing(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.mustHaveRing(t)
	u := newUpload(1, 3<<20)
	sent := a.stall(t, u)
	b.gate.Unlock()
	b.next(t, "signal")
	for i := range sent {
		if !u.is(b.next(t, "signal").signal.Body.Value) {
			t.Fatalf("message %d is not what was sent", i)
		}
	}
	a.pass(t, u.Body)
}

func TestRingsEndWithTheLink(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.mustHaveRing(t)
	b.mustHaveRing(t)
	a.stall(t, newUpload(1, 3<<20))
	a.link.Disconnect(nil)
	a.next(t, "down") // the writer has ended, though the ring is full
	b.gate.Unlock()
	<-b.link.gone
	if a.ringCount()+b.ringCount() != 0 {
		t.Errorf("%d and %d rings", a.ringCount(), b.ringCount())
	}
}

// What is in the ring when its writer ends is delivered, as what is in the socket.
func TestRingIsReadAfterItsWriterHasEnded(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.mustHaveRing(t)
	b.gate.Lock()
	const count = 8
	for i := range count {
		push(t, a.link, text(a.pid(1), b.pid(1), etf.Tuple{i, make([]byte, 100<<10)}))
	}
	a.link.drain(t.Context())
	a.link.Disconnect(nil)
	a.next(t, "down")
	b.gate.Unlock()
	for i := range count {
		if got := b.next(t, "signal").signal.Body.Value.(etf.Tuple)[0]; got != i {
			t.Fatalf("message %v, want %d", got, i)
		}
	}
	b.next(t, "down")
}

// ringReader is the reader of a link that has a ring, and no connection.
func ringReader(t testing.TB) (*reader, *shm.Writer, *fakePort) {
	request, err := shm.NewRequest()
	if err != nil || !shm.Supported() {
		t.Skip("no rings here:", err)
	}
	defer request.Close()
	in, err := shm.Grant(request.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(in.Close)
	out, err := request.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(out.Close)
	l, port := heldLink(), newFakePortOf("a@h", 10)
	l.t.name, l.t.port = port.name, port
	l.rings.in.Store(in)
	rd := newReader(l)
	rd.mayLast = nil
	return rd, out, port
}

func firstInRing(size int, fragments uint64, behind ...byte) []byte {
	head := append(frame.AppendPieceHead(nil, true, 1, fragments), 0) // no atoms
	return frame.AppendInRing(nil, size, append(head, behind...))
}

// The reader stops behind each large message, so that its handler can run. The link's end does not cut the rest off.
func TestReaderPausesBehindALargeMessage(t *testing.T) {
	rd, out, port := ringReader(t)
	message := terms(etf.Tuple{2, etf.Atom(""), port.pid(1)}, make([]byte, 10_000))
	var frames []byte
	for range 3 {
		out.Put(message)
		frames = append(frames, firstInRing(len(message), 1)...)
	}
	rd.src = bytes.NewReader(frames).Read
	if err := rd.more(); err != nil || len(port.events) != 1 {
		t.Fatalf("%d messages at once: %v", len(port.events), err)
	}
	rd.l.conn, _ = net.Pipe()
	rd.l.fail(errClosed)
	if err := rd.loop(); len(port.events) != 3 {
		t.Errorf("%d of 3 messages: %v", len(port.events), err)
	}
}

func TestFaultyFramesOfARing(t *testing.T) {
	for name, f := range map[string][]byte{
		"too short":            framed([]byte{frame.InRing, 0, 0}),
		"more than a slot":     firstInRing(shm.SlotSize+1, 2),
		"4 GiB":                firstInRing(-1, 2),
		"bytes in both places": firstInRing(10, 2, 1),
		"no head":              frame.AppendInRing(nil, 10, nil),
		"no fragment":          frame.AppendInRing(nil, 10, noAtoms),
		"unknown sequence":     frame.AppendInRing(nil, 10, frame.AppendPieceHead(nil, false, 1, 1)),
		"one within another":   frame.AppendInRing(nil, 10, firstInRing(10, 2)[4:]),
	} {
		rd, _, _ := ringReader(t)
		if err := rd.frame(f[4:]); !errors.Is(err, frame.ErrProtocol) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := newReceiver(heldLink()).frame(firstInRing(10, 2)[4:]); !errors.Is(err, frame.ErrProtocol) {
		t.Errorf("without a ring: %v", err)
	}
}

func FuzzRingFrames(f *testing.F) {
	f.Add(firstInRing(100, 2)[5:], frame.AppendInRing(nil, 100, frame.AppendPieceHead(nil, false, 1, 1))[5:])
	f.Fuzz(func(t *testing.T, one, two []byte) {
		rd, _, _ := ringReader(t)
		for _, b := range [][]byte{one, two} {
			if err := rd.frame(append([]byte{frame.InRing}, b...)); err != nil {
				return
			}
		}
		if _, size := rd.pieces.Pending(); size > 2*shm.SlotSize {
			t.Errorf("%d bytes from two slots", size)
		}
	})
}

// Words that no correct peer sends give no ring, and cost nothing else.
func TestFaultyWordsOfRings(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	local, remote, _ := a.link.ringEnds()
	for _, word := range [][]any{
		{ringWanted, ringVersion},
		{ringWanted, ringVersion, 1, 2, 3},
		{ringWanted, ringVersion + 1, []byte("x y"), []byte(local), []byte(remote)},
		{ringWanted, ringVersion, 7, []byte(local), []byte(remote)},
		{ringSent, ringVersion},
	} {
		if err := a.link.tell(word...); err != nil {
			t.Fatal(err)
		}
		a.pass(t, fmt.Append(nil, word))
		b.pass(t, []byte("behind the answer"))
	}
	if a.ringCount()+b.ringCount() != 0 {
		t.Errorf("%d and %d rings", a.ringCount(), b.ringCount())
	}
	a.mustHaveRing(t)
}
