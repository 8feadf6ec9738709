// SPDX-License-Identifier: Apache-2.0

//go:build unix

package dist

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

type upload struct {
	Before, Body, Behind []byte
}

func newUpload(seed byte, body int) upload {
	banyan.RegisterType[upload]("{}")
	source := rand.NewChaCha8([32]byte{seed})
	r := rand.New(source)
	u := upload{make([]byte, 1+r.IntN(100<<10)), make([]byte, body), make([]byte, 1+r.IntN(200<<10))}
	for _, b := range [][]byte{u.Before, u.Body, u.Behind} {
		_, _ = source.Read(b)
	}
	return u
}

func (u upload) signal(from, to banyan.PID) *banyan.Signal {
	return &banyan.Signal{Op: banyan.OpSend, From: from, To: to, MayWait: true, Body: banyan.Body{Value: &u, Typed: true}}
}

func (u upload) is(term any) bool { return etf.Equal(term, etf.Tuple{u.Before, u.Body, u.Behind}) }

// Senders change their bytes as soon as Send has returned, and send side by side. All arrives as it was, in order.
func TestBorrowedBytesAreTheSendersAgain(t *testing.T) {
	pa, pb, ab, _ := tcpPair(t, nil, nil)
	const senders, each = 3, 12
	message := func(sender uint32, i int) upload { return newUpload(byte(int(sender)*each+i), i*100_000+1) }
	var wg sync.WaitGroup
	for sender := range uint32(senders) {
		wg.Go(func() {
			for i := range each {
				u := message(2+sender, i)
				push(t, ab, u.signal(pa.pid(2+sender), pb.pid(1)))
				clear(u.Body)
				clear(u.Behind)
			}
		})
	}
	wg.Wait()
	next := map[uint32]int{}
	for range senders * each {
		s := pb.next(t, "signal").signal
		if !message(s.From.ID, next[s.From.ID]).is(s.Body.Value) {
			t.Fatalf("message %d of %v is not what was sent", next[s.From.ID], s.From)
		}
		next[s.From.ID]++
	}
}

// A peer that does not read does not keep the sender. What is left is copied, and goes out when the peer reads again.
func TestBorrowFromAStalledPeer(t *testing.T) {
	l, there := idleLink(t, Config{})
	tune(l.conn)
	from, to := banyan.PID{Node: "b@h", ID: 7}, banyan.PID{Node: "a@h", ID: 7}
	u := newUpload(1, 3<<20)
	push(t, l, u.signal(from, to))
	if len(l.q.rest) == 0 || l.writing || l.borrows.due() {
		t.Fatalf("a rest of %d bytes, writing: %v, %+v", len(l.q.rest), l.writing, l.borrows)
	}
	clear(u.Body)
	l.others.Go(l.write)
	defer l.others.Wait()
	defer l.fail(errStopped)

	in, port := heldLink(), newFakePortOf("a@h", 1)
	in.t.name, in.t.port = port.name, port
	rd := newReader(in)
	rd.src, rd.mayLast = there.Read, nil
	for len(port.events) == 0 {
		if err := rd.more(); err != nil {
			t.Fatal(err)
		}
	}
	if !newUpload(1, 3<<20).is(port.next(t, "signal").signal.Body.Value) {
		t.Error("not what was sent")
	}
}

func TestBorrowOnABrokenConnection(t *testing.T) {
	l, _ := idleLink(t, Config{})
	l.conn.Close()
	s := newUpload(1, 1<<20).signal(banyan.PID{Node: "a@h", ID: 7}, banyan.PID{Node: "b@h", ID: 7})
	push(t, l, s)
	if err := l.Send(s); err != banyan.ErrNoConnection || !errors.Is(l.reason, net.ErrClosed) {
		t.Errorf("the next message: %v; the link: %v", err, l.reason)
	}
}

// Who must not wait has his bytes copied at once.
func TestNoBorrowWithoutWaiting(t *testing.T) {
	l, _ := idleLink(t, Config{})
	u := newUpload(1, 1<<20)
	s := u.signal(banyan.PID{Node: "a@h", ID: 7}, banyan.PID{Node: "b@h", ID: 7})
	s.MayWait = false
	push(t, l, s)
	if l.bytesOut.Load() > 0 || !bytes.Contains(l.q.turn[0].items[0].data, u.Body) {
		t.Errorf("%d bytes were written, or the message is not whole", l.bytesOut.Load())
	}
}

type scales struct{}

type weigh struct{ Body []byte }

func (m weigh) Call(*scales, *banyan.Self) (int, error) { return len(m.Body), nil }

// The body of a call to another node takes memory once: where it arrives.
func TestLargeCallIsNotCloned(t *testing.T) {
	banyan.RegisterCall[weigh]("weigh")
	ctx, to := remoteScales(t)
	m, least := weigh{make([]byte, 1<<20)}, uint64(1<<30)
	for range 50 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if n, err := banyan.Call(ctx, to, m); n != len(m.Body) {
			t.Fatal(n, err)
		}
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	if least > 3<<19 {
		t.Errorf("a call of 1 MiB allocates %d bytes", least)
	}
}

// sortedSet sorts itself when it is written.
type sortedSet []int

func (s sortedSet) MarshalTerm() (any, error) {
	slices.Sort(s)
	return []int(s), nil
}

type lightest struct{ Of sortedSet }

func (m lightest) Call(*scales, *banyan.Self) (int, error) { return m.Of[0], nil }

func TestMarshalTermGetsACopyOfAQuery(t *testing.T) {
	banyan.RegisterCall[lightest]("lightest")
	ctx, to := remoteScales(t)
	m := lightest{sortedSet{3, 1, 2}}
	if n, err := banyan.Call(ctx, to, m); n != 1 || m.Of[0] != 3 {
		t.Errorf("%d, %v; the caller has %v now", n, err, m)
	}
}

func remoteScales(t *testing.T) (context.Context, banyan.Named[*scales]) {
	x, y := ledgerNodes(t)
	if _, err := banyan.SpawnState(y, &scales{}, banyan.Name("scales")); err != nil {
		t.Fatal(err)
	}
	return x.Context(t.Context()), banyan.At[*scales]("scales", "y@h")
}

// Senders who find the link busy are in line before they wait: if one is killed, his exit comes behind his message. And
// one busy moment is one failure, however many meet it.
func TestBorrowOnABusyLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, u, to := heldLink(), newUpload(1, 128<<10), banyan.PID{Node: "b@h", ID: 7}
		l.direct, l.q.limit = &direct{}, 1<<30
		var wg sync.WaitGroup
		for i := range uint32(16) {
			wg.Go(func() { push(t, l, u.signal(banyan.PID{Node: "a@h", ID: 7 + i}, to)) })
		}
		synctest.Wait()
		push(t, l, &banyan.Signal{Op: banyan.OpExit, From: banyan.PID{Node: "a@h", ID: 7}, To: to, Reason: banyan.ErrKilled})
		wg.Wait()
		if len(l.q.small) > 0 || l.borrows.rest != 1 {
			t.Errorf("%d bytes go before the messages; the next %d are copied", len(l.q.small), l.borrows.rest)
		}
	})
}
