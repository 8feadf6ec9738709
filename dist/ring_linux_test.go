// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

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
		n.link.Agreed(ringFriendVersion)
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
		t.Fatalf("%s has no ring: %s", n.name, n.whyNot())
	}
	before := socketBytesIn(t, n.peer.link)
	n.pass(t, bytes.Repeat([]byte("slot"), 1<<18))
	if onSocket := socketBytesIn(t, n.peer.link) - before; onSocket > 2*minInRing {
		t.Fatalf("%d bytes of a mebibyte went over the connection", onSocket)
	}
}

// socketBytesIn is how many bytes the kernel has received on the link's connection.
func socketBytesIn(t *testing.T, l *link) uint64 {
	raw, err := l.conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var info [136]byte // struct tcp_info, which ends here with tcpi_bytes_received
	size := uint32(len(info))
	_ = raw.Control(func(fd uintptr) {
		_, _, _ = syscall.Syscall6(syscall.SYS_GETSOCKOPT, fd, syscall.IPPROTO_TCP, syscall.TCP_INFO,
			uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	})
	n := binary.NativeEndian.Uint64(info[128:])
	if n == 0 {
		t.Skip("this kernel does not count the bytes of a socket")
	}
	return n
}

func (n *neighbour) whyNot() string { return n.link.t.Links()[0].WhyNotShared }

func (n *neighbour) ringCount() int { return int(n.link.t.rings.n.Load()) }

// Both nodes send messages of all sizes from several senders while the rings come to be.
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
		b.addPiece(out, p)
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
	for name, c := range map[string]struct {
		writer, reader func(*Config)
		why            string
	}{
		"the writer refuses": {noSharedMemory, nil, "NoSharedMemory"},
		"the reader refuses": {nil, noSharedMemory, `the peer refuses: "NoSharedMemory`},
		"TLS":                {secure, secure, "TLS"},
		"a proxy":            {func(c *Config) { c.Network = proxy }, nil, "proxy"},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := neighbours(t, c.writer, c.reader)
			a.askForRing(t) // a second attempt changes nothing
			if a.askForRing(t) || a.ringCount()+b.ringCount() != 0 {
				t.Errorf("%d and %d rings", a.ringCount(), b.ringCount())
			}
			if !strings.Contains(a.whyNot(), c.why) {
				t.Errorf("the reason is %q", a.whyNot())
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
	for _, n := range []*neighbour{a, b} {
		if !strings.Contains(n.whyNot(), errTooManyRings.Error()) {
			t.Errorf("the reason of %s is %q", n.name, n.whyNot())
		}
	}
	a.link.t.rings.give()
	if a.mustHaveRing(t); a.whyNot() != "" {
		t.Errorf("a ring, and the reason %q", a.whyNot())
	}
}

// A link asks once, and its request ends with it.
func TestRingRequestWithoutAnswer(t *testing.T) {
	l, _ := idleLink(t, Config{})
	l.Agreed(ringFriendVersion)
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

// Erlang nodes and older Banyan nodes would never answer. Requests to them would use up the node's rings.
func TestOthersAreNotAskedForARing(t *testing.T) {
	for _, version := range []int{0, ringFriendVersion - 1} {
		l, _ := idleLink(t, Config{})
		l.Agreed(version)
		l.writing = true
		if l.wantRing(ringAfter); len(l.q.small) > 0 || l.t.rings.n.Load() != 0 || l.rings.whyNot == "" {
			t.Errorf("version %d was asked, or no reason is given: %q", version, l.rings.whyNot)
		}
	}
}

// A batch waits until its pieces fit into the window. It must not if the peer has not been told of all in the ring.
func TestBatchWaitsForTheRing(t *testing.T) {
	rd, out, _ := ringReader(t)
	l := rd.l
	l.rings.out.Store(out)
	for range narrowPace.window {
		out.Put(nil)
	}
	b := batch{rest: []byte{0}, pieces: []piece{{data: make([]byte, frame.PieceSize)}}}
	l.ringFor(&b, narrowPace.window)

	b.rest = nil
	start := time.Now()
	if l.ringFor(&b, narrowPace.window); time.Since(start) < ringPatience {
		t.Error("it has not waited for its deadline")
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		for range narrowPace.window / 2 {
			l.rings.in.Load().Release()
		}
	})
	l.ringFor(&b, narrowPace.window)
}

// The link's own reader stands still. The writer alone finds out that the peer of its full ring has gone.
func TestWriterOfAFullRingSeesThePeersEnd(t *testing.T) {
	a, b := neighbours(t, nil, nil)
	a.mustHaveRing(t)
	a.gate.Lock()
	defer a.gate.Unlock()
	push(t, b.link, text(b.pid(1), a.pid(1), "the reader stops at this"))
	a.stall(t, newUpload(1, 3<<20))
	defer b.gate.Unlock()
	b.link.Disconnect(nil)
	select {
	case <-a.link.end:
	case <-time.After(20 * time.Second):
		t.Error("the link lives")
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
	out.Put(message)
	out.Put(message)
	// More stays behind the first pause than a buffer has that has not grown.
	frames := bytes.Repeat(firstInRing(len(message), 1), 2)
	frames = append(frames, bytes.Repeat(framed(noAtoms, message), 20)...)
	rd.buf, rd.src = make([]byte, 2*readBuffer), bytes.NewReader(frames).Read
	got := 0
	port.deliver = func(banyan.Peer, *banyan.Signal) {
		if got++; rd.l.lastRead.Load()&waitsForMore != 0 {
			t.Errorf("message %d is handled while the peer counts as silent", got)
		}
	}
	if err := rd.more(); err != nil || got != 1 {
		t.Fatalf("%d messages at once: %v", got, err)
	}
	rd.l.conn, _ = net.Pipe()
	rd.l.fail(errClosed)
	rd.l.endedAt += int64(time.Hour) // lastWords does not pass, however slow the machine is
	if err := rd.loop(); got != 22 {
		t.Errorf("%d of 22 messages: %v", got, err)
	}
}

// mishap is what happens to a message where it arrives.
type mishap int

const (
	slowDecoder mishap = 1 + iota
	decoderQuits
	decoderPanics
	slowHandler
	mishaps
)

func (m *mishap) UnmarshalTerm(v, _ any) error {
	n, _ := intOf(v)
	switch *m = mishap(n); *m {
	case slowDecoder:
		time.Sleep(2 * slowAfter) //lint:sleep another goroutine is to read on
	case decoderQuits:
		runtime.Goexit()
	case decoderPanics:
		panic("a decoder's panic")
	}
	return nil
}

type shelf struct{ numbers []int }

type parcel struct {
	Number int
	Mishap mishap
	Body   []byte
}

func (m parcel) Cast(s *shelf, _ *banyan.Self) error {
	if m.Mishap == slowHandler {
		time.Sleep(2 * slowAfter) //lint:sleep another goroutine is to read on
	}
	if bytes.Count(m.Body, []byte{byte(m.Number)}) == len(m.Body) {
		s.numbers = append(s.numbers, m.Number)
	}
	return nil
}

type inventory struct{}

func (inventory) Call(s *shelf, _ *banyan.Self) ([]int, error) { return s.numbers, nil }

// Readers hand the link over to each other, also in a pause. Only what could not be decoded is missing.
func TestRingWithSlowAndFailingMethods(t *testing.T) {
	banyan.RegisterCast[parcel]("ring_parcel")
	banyan.RegisterCall[inventory]("ring_inventory")
	names := localNames{newMemory()}
	x, tx := startNode(t, "x@127.0.0.1", Config{Cookie: "monster", Names: names})
	y, _ := startNode(t, "y@127.0.0.1", Config{Cookie: "monster", Names: names})
	var wg sync.WaitGroup
	for sender := range 4 {
		name := banyan.Atom(fmt.Sprint("shelf", sender))
		if _, err := banyan.SpawnState(y, &shelf{}, banyan.Name(name)); err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			ctx, to := x.Context(t.Context()), banyan.At[*shelf](name, "y@127.0.0.1")
			chance := rand.New(rand.NewPCG(1, uint64(sender)))
			var want []int
			for i := range 150 {
				m := parcel{i, mishap(chance.IntN(6 * int(mishaps))), bytes.Repeat([]byte{byte(i)}, chance.IntN(300<<10))}
				if err := banyan.Cast(ctx, to, m); err != nil {
					t.Error(err)
				}
				if m.Mishap != decoderQuits && m.Mishap != decoderPanics {
					want = append(want, i)
				}
			}
			if got, err := banyan.Call(ctx, to, inventory{}, banyan.Timeout(time.Minute)); !slices.Equal(got, want) {
				t.Errorf("%s has %v, want %v: %v", name, got, want, err)
			}
		})
	}
	wg.Wait()
	if l := tx.Links()[0]; l.SharedMemory != shm.Supported() {
		t.Errorf("no ring: %s", l.WhyNotShared)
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
