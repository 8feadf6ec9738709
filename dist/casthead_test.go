// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/scalar"
)

// heldLink is a link that never writes.
func heldLink() *link {
	tr := New(Config{})
	tr.cfg = tr.cfg.withDefaults()
	return tr.newLink(holdConn{}, peerOf(rawSide("b@h", "")))
}

// A cast that is written straight into the buffer has the bytes that Send gives it, whatever the cache of atoms goes
// through.
func TestScalarCastsAreOrdinaryFrames(t *testing.T) {
	banyan.RegisterCast[stroke]("alike_stroke")
	layout := scalar.Of(reflect.TypeFor[stroke]())
	quick, usual, r := heldLink(), heldLink(), rand.New(rand.NewPCG(1, 2))
	*quick.q.cache = *usual.q.cache // with its seed
	pid := func(node banyan.Atom) banyan.PID {
		return banyan.PID{Node: node, ID: r.Uint32(), Serial: r.Uint32(), Creation: r.Uint32()}
	}
	names := []banyan.Atom{"a@h", "alike_stroke", banyan.Atom(strings.Repeat("ü", 255)), "a", "b", "c", "d", "e", "f", "g"}
	for i := range 20_000 {
		m := stroke{i, r.Int()}
		s := banyan.Signal{Op: banyan.OpSend, From: pid("a@h"), To: pid("b@h"),
			Body: banyan.Body{Kind: banyan.BodyCast, Value: &m, Typed: true}}
		if r.IntN(4) == 0 {
			s.Op, s.Name = banyan.OpSendName, names[r.IntN(len(names))]
		}
		if r.IntN(3) == 0 {
			s.Body = banyan.Body{Value: banyan.Atom(fmt.Sprint("new", i))}
			push(t, quick, &s)
		} else {
			quick.EndCast(layout.Append(quick.BeginCast(&s.From, &s.To, s.Name, layout, 22), unsafe.Pointer(&m)))
		}
		push(t, usual, &s)
		if got, want := quick.q.take(nil), usual.q.take(nil); !bytes.Equal(got, want) {
			t.Fatalf("message %d:\n% x\n% x", i, got, want)
		}
	}
}

func TestScalarCastsThatAreDeclined(t *testing.T) {
	from, to := banyan.PID{Node: "a@h", ID: 7}, banyan.PID{Node: "b@h", ID: 7}
	for why, prepare := range map[string]func(*link){
		"it would overtake a large message": func(l *link) { push(t, l, text(from, to, make([]byte, 1<<20))) },
		"the buffer is full":                func(l *link) { l.q.small = make([]byte, l.q.limit) },
		"the link has ended":                func(l *link) { l.reason = errStopped },
		"the peer has no cache of atoms":    func(l *link) { l.plain = true },
	} {
		l := heldLink()
		prepare(l)
		if l.BeginCast(&from, &to, "", &scalar.Layout{}, 10) != nil || !l.mu.TryLock() {
			t.Errorf("taken or locked, although %s", why)
		}
	}
}

type reading struct {
	N     int
	Value float64
	Good  bool
	Data  []byte
}

type readings struct{ got []reading }

func (m reading) Cast(r *readings, _ *banyan.Self) error {
	r.got = append(r.got, m)
	return nil
}

type allReadings struct{}

func (allReadings) Call(r *readings, _ *banyan.Self) ([]reading, error) { return r.got, nil }

// Scalar casts of all sizes keep their order and their bytes; one that cannot be written is an error, and costs no
// other.
func TestScalarCastsArrive(t *testing.T) {
	banyan.RegisterCast[reading]("reading")
	banyan.RegisterCall[allReadings]("all_readings")
	x, y := ledgerNodes(t)
	if _, err := banyan.SpawnState(y, &readings{}, banyan.Name("readings")); err != nil {
		t.Fatal(err)
	}
	ctx, to := x.Context(context.Background()), banyan.At[*readings]("readings", "y@h")
	r := rand.New(rand.NewPCG(3, 4))
	var want []reading
	for i := range 10_000 {
		size := 1 + r.IntN(100)
		if r.IntN(500) == 0 {
			size = 1 << r.IntN(19)
			if banyan.Cast(ctx, to, reading{Value: math.NaN()}) == nil {
				t.Fatal("NaN was sent")
			}
		}
		m := reading{i, r.Float64(), r.IntN(2) == 0, bytes.Repeat([]byte{byte(i)}, size)}
		want = append(want, reading{i, m.Value, m.Good, bytes.Clone(m.Data)})
		if err := banyan.Cast(ctx, to, m); err != nil {
			t.Fatal(err)
		}
		clear(m.Data)
	}
	if got, err := banyan.Call(ctx, to, allReadings{}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%d of %d have come, or not as they were sent: %v", len(got), len(want), err)
	}
}

func TestScalarCastsAllocateNothing(t *testing.T) {
	banyan.RegisterCast[stroke]("alike_stroke")
	l, layout := heldLink(), scalar.Of(reflect.TypeFor[stroke]())
	l.bulkAt.Store(1) // another goroutine has sent something large
	from, to := banyan.PID{Node: "a@h", ID: outsider}, banyan.PID{Node: "b@h", ID: 7}
	if n := testing.AllocsPerRun(100, func() {
		l.EndCast(layout.Append(l.BeginCast(&from, &to, "", layout, 22), unsafe.Pointer(&stroke{1, 2})))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
