// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/transport"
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

func (u upload) signal(from, to banyan.PID) *transport.Signal {
	return &transport.Signal{Op: transport.OpSend, From: from, To: to, MayWait: true, Body: transport.Body{Value: &u, Typed: true}}
}

func (u upload) is(term any) bool { return etf.Equal(term, etf.Tuple{u.Before, u.Body, u.Behind}) }

// Senders change their bytes as soon as Send has returned, and send side by side. All arrives as it was, in order.
func TestSenderMayChangeItsBytes(t *testing.T) {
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

type scales struct{}

type weigh struct{ Body []byte }

func (m weigh) Call(*scales, *banyan.Self) (int, error) { return len(m.Body), nil }

// The body of a call to another node takes memory once: where it arrives.
func TestLargeCallIsNotCloned(t *testing.T) {
	if raceEnabled {
		t.Skip("slices.Grow allocates twice under the race detector")
	}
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
