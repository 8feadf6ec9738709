// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/banyan-go/banyan"
)

// ledger notes what it gets, by sender.
type ledger struct{ got map[int][]string }

type entry struct {
	By, N int
	Word  banyan.Atom
	Data  []byte
}

func (m entry) Cast(l *ledger, _ *banyan.Self) error {
	l.got[m.By] = append(l.got[m.By], fmt.Sprint("entry ", m.N, m.Word, string(m.Data)))
	return nil
}

type stroke struct{ By, N int }

func (m stroke) Cast(l *ledger, _ *banyan.Self) error {
	l.got[m.By] = append(l.got[m.By], fmt.Sprint("stroke ", m.N))
	return nil
}

type sheet struct{ By int }

func (m sheet) Call(l *ledger, _ *banyan.Self) ([]string, error) { return l.got[m.By], nil }

// scribe writes into ledgers from its handler, so that what it sends comes from one process.
type scribe struct{ run func(self *banyan.Self) }

type scribble struct{}

func (scribble) Call(s *scribe, self *banyan.Self) (bool, error) {
	s.run(self)
	return true, nil
}

// ledgerNodes are two nodes with a link, in one program.
func ledgerNodes(t testing.TB) (x, y *banyan.Node) {
	banyan.RegisterCast[entry]("alike_entry")
	banyan.RegisterCast[stroke]("alike_stroke")
	banyan.RegisterCall[sheet]("alike_sheet")
	m := newMemory()
	start := func(name string) *banyan.Node {
		n, err := banyan.Start(name, banyan.WithLogger(slog.New(slog.DiscardHandler)),
			banyan.WithTransport(New(Config{Cookie: "cookiecookiecookiecookie", Network: m, Names: m})))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Stop(context.Background()) })
		return n
	}
	return start("x@h"), start("y@h")
}

// Messages that begin as the one before are read in a shorter way. Nobody can tell: several processes send
// messages of some kinds to several others in random order, with atoms that the link knows and that it learns.
func TestMessagesThatBeginAlike(t *testing.T) {
	x, y := ledgerNodes(t)
	r := rand.New(rand.NewPCG(7, 8))
	var ledgers [2]banyan.Ref[*ledger]
	for i := range ledgers {
		server, err := banyan.SpawnState(y, &ledger{got: map[int][]string{}})
		if err != nil {
			t.Fatal(err)
		}
		ledgers[i], err = banyan.RefOf[*ledger](x, server.PID())
		if err != nil {
			t.Fatal(err)
		}
	}
	var scribes [2]banyan.Ref[*scribe]
	want := map[[2]int][]string{}
	for i := range scribes {
		server, err := banyan.SpawnState(x, &scribe{run: func(self *banyan.Self) {
			to, n := r.IntN(2), r.IntN(40)
			key := [2]int{i, to}
			for range n {
				k := len(want[key])
				if r.IntN(8) == 0 {
					want[key] = append(want[key], fmt.Sprint("stroke ", k))
					if err := banyan.Cast(self, ledgers[to], stroke{i, k}); err != nil {
						t.Error(err)
					}
					continue
				}
				word := banyan.Atom("word")
				if r.IntN(10) == 0 {
					word = banyan.Atom(fmt.Sprint("w", r.IntN(5000)))
				}
				data := make([]byte, r.IntN(200))
				want[key] = append(want[key], fmt.Sprint("entry ", k, word, string(data)))
				if err := banyan.Cast(self, ledgers[to], entry{i, k, word, data}); err != nil {
					t.Error(err)
				}
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		scribes[i] = server
	}
	ctx := x.Context(context.Background())
	for range 300 {
		if _, err := banyan.Call(ctx, scribes[r.IntN(2)], scribble{}); err != nil {
			t.Fatal(err)
		}
	}
	for key, list := range want {
		got, err := banyan.Call(ctx, ledgers[key[1]], sheet{key[0]})
		for i := 0; err == nil && len(got) < len(list) && i < 1000; i++ { // from another sender: it may overtake the last casts
			got, err = banyan.Call(ctx, ledgers[key[1]], sheet{key[0]})
		}
		if err != nil || !slices.Equal(got, list) {
			t.Errorf("%v: %d messages have come, %d were sent, %v", key, len(got), len(list), err)
		}
	}
}

// The process that messages go to may end, and another kind of server may get its name.
func TestMessagesThatBeginAlikeForAnother(t *testing.T) {
	x, y := ledgerNodes(t)
	ctx := x.Context(context.Background())
	at := banyan.At[*ledger]("book", "y@h")
	cast := func(n int) {
		t.Helper()
		for i := range n {
			if err := banyan.Cast(ctx, at, stroke{0, i}); err != nil {
				t.Fatal(err)
			}
		}
	}
	read := func(want int) {
		t.Helper()
		if got, err := banyan.Call(ctx, at, sheet{0}); err != nil || len(got) != want {
			t.Fatalf("%v, %v, want %d", got, err, want)
		}
	}
	first, err := banyan.SpawnState(y, &ledger{got: map[int][]string{}}, banyan.Name("book"))
	if err != nil {
		t.Fatal(err)
	}
	cast(5)
	read(5)
	if !y.Unregister("book") {
		t.Fatal("no name")
	}
	cast(3) // for nobody
	if _, err := banyan.SpawnState(y, &scribe{}, banyan.Name("book")); err != nil {
		t.Fatal(err)
	}
	cast(3) // for one who does not know them
	if _, err := banyan.Call(ctx, at, sheet{0}); err == nil {
		t.Error("a scribe has a sheet")
	}
	y.Unregister("book")
	if err := y.Register("book", first.PID()); err != nil {
		t.Fatal(err)
	}
	cast(2)
	read(7)
}
