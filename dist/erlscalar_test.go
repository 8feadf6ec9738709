// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// scalarKinds has each kind of scalar field but bool. Erlang sends a bool through the cache of atoms, and such a
// record is never read together with others.
type scalarKinds struct {
	I   int
	I8  int8
	I16 int16
	I32 int32
	I64 int64
	U   uint
	U8  uint8
	U16 uint16
	U32 uint32
	U64 uint64
	F32 float32
	F64 float64
	B   []byte
	S   string
}

type scalarBools struct{ A, B bool }

// scalarSink passes on the casts that it gets.
type scalarSink struct{ got chan any }

func (m scalarKinds) Cast(s *scalarSink, _ *banyan.Self) error { s.got <- m; return nil }
func (m scalarBools) Cast(s *scalarSink, _ *banyan.Self) error { s.got <- m; return nil }

type scalarSinkPID struct{}

func (scalarSinkPID) Call(_ *scalarSink, self *banyan.Self) (banyan.PID, error) {
	return self.PID(), nil
}

// randomKinds has integers at the edges of their encodings, and size random bytes.
func randomKinds(source *rand.ChaCha8, size int) scalarKinds {
	r := rand.New(source)
	n := func() int64 { return (1<<r.IntN(64) - r.Int64N(2)) * (1 - 2*r.Int64N(2)) }
	m := scalarKinds{int(n()), int8(n()), int16(n()), int32(n()), n(), uint(n()), uint8(n()), uint16(n()), uint32(n()),
		uint64(n()), r.Float32(), math.Ldexp(r.Float64()-0.5, r.IntN(2090)-1070), nil, "ü\xff\x00"[:r.IntN(5)]}
	if size > 0 {
		m.B = make([]byte, size)
		_, _ = source.Read(m.B)
	}
	return m
}

// A real Erlang node reads scalar casts, small and large, and casts them back. They come in order and as they were,
// by pid and by name, although the sender overwrites its bytes and new atoms displace those of the casts.
func TestErlangScalarCasts(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	banyan.RegisterCast[scalarKinds]("scalar_kinds")
	banyan.RegisterCast[scalarBools]("scalar_bools")
	banyan.RegisterCall[scalarSinkPID]("scalar_sink_pid")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const casts = 3000
	port, got := freePort(t), make(chan any, casts)
	n, _ := startNode(t, "gosc@127.0.0.1", Config{Cookie: "monster", Names: &EPMD{Port: port, Retry: 50 * time.Millisecond}})
	e := startErlang(t, "ersc", port, "monster")
	_, err := banyan.SpawnState(n, &scalarSink{got}, banyan.Name("sink"))
	check(err)
	// The mirror keeps the casts until it has all, so that they come back in a burst.
	e.eval(t, fmt.Sprintf(`register(mirror, spawn(fun() -> Name = {sink, 'gosc@127.0.0.1'}, `+
		`receive {'$gen_call', From, _} -> gen_server:reply(From, self()) end, `+
		`[lists:foldl(fun(M, _) -> To ! M end, ok, [receive {'$gen_cast', _} = C -> C end || _ <- lists:seq(1, %d)]) `+
		`|| To <- [Name, gen_server:call(Name, scalar_sink_pid, infinity)]] end))`, casts))
	byName := banyan.At[*scalarSink]("mirror", e.name)
	pid, err := banyan.Call(n.Context(t.Context()), byName, scalarSinkPID{})
	check(err)
	byPID, err := banyan.RefOf[*scalarSink](n, pid)
	check(err)

	ctx, source := n.Context(t.Context()), rand.NewChaCha8([32]byte{20})
	for round, to := range []banyan.Dest[*scalarSink]{byName, byPID} {
		var want []any
		for i := range casts {
			if i%100 < 4 {
				m := scalarBools{i&1 == 0, i&2 == 0}
				want = append(want, m)
				check(banyan.Cast(ctx, to, m))
				continue
			}
			if i%100 == 50 {
				atoms := make([]banyan.Atom, 200)
				for j := range atoms {
					atoms[j] = banyan.Atom(fmt.Sprint(round, i, j))
				}
				check(banyan.Send(ctx, pid, atoms))
			}
			size := i % 40
			if i%400 == 399 {
				size = 64 << 10 << (i / 400)
			}
			m := randomKinds(source, size)
			want = append(want, m)
			m.B = bytes.Clone(m.B)
			check(banyan.Cast(ctx, to, m))
			clear(m.B)
		}
		for i, w := range want {
			select {
			case m := <-got:
				if !reflect.DeepEqual(m, w) {
					t.Fatalf("cast %d to %v has changed:\n%.300s\n%.300s", i, to, fmt.Sprint(m), fmt.Sprint(w))
				}
			case <-time.After(40 * time.Second):
				t.Fatalf("cast %d to %v has not come back: %v", i, to, e.errs)
			}
		}
	}
}
