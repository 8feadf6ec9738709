// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// tape keeps the numbers of what comes, in order.
type tape struct {
	came chan int
	got  []int // taken out of came, by the test
}

// Info takes {N, Binary}.
func (p *tape) Info(_ *banyan.Self, m any) error {
	p.came <- m.(etf.Tuple)[0].(int)
	return nil
}

// next waits for the next number.
func (p *tape) next(t *testing.T) int {
	t.Helper()
	select {
	case n := <-p.came:
		p.got = append(p.got, n)
		return n
	case <-time.After(20 * time.Second):
		t.Fatal("nothing comes after", p.got[max(len(p.got)-1, 0):])
	}
	return 0
}

// more waits for one that has not come yet.
func (p *tape) more(t *testing.T) {
	t.Helper()
	for range len(p.came) + 1 {
		p.next(t)
	}
}

// A link that is cut while an Erlang node sends loses what that node sent last over it, and what it sends until
// it has a new one; and nothing else. So over each connection that Erlang had comes a beginning without a gap,
// and over the last one all.
func TestErlangSendsWhileLinksAreCut(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	port := freePort(t)
	n, _ := startNode(t, "gocut@127.0.0.1", Config{Cookie: "monster", Names: &EPMD{Port: port, Retry: 50 * time.Millisecond}})
	heard := &tape{came: make(chan int, 1<<17)}
	newTape := func(context.Context, *banyan.Self) (*tape, error) { return heard, nil }
	if _, err := banyan.Spawn(n, newTape, banyan.Name("tape"), banyan.Mailbox(banyan.Limits{Bytes: 1 << 30})); err != nil {
		t.Fatal(err)
	}
	e := startErlang(t, "ercut", port, "monster")
	reach := func() { // an answer comes over a link that both ends know
		t.Helper()
		for range 1000 {
			_, err := banyan.Call(n.Context(t.Context()), banyan.At[banyan.Foreign]("counter", e.name), banyan.Ask[any]{Term: etf.Tuple{etf.Atom("add"), 0}})
			if err == nil {
				return
			}
			time.Sleep(time.Millisecond) //lint:sleep the end of the old link is told in a moment, and nobody tells when
		}
		t.Fatal("no link after a cut")
	}
	rng := rand.New(rand.NewPCG(1, 2))
	e.tell(t, "banyan_peer:stream('gocut@127.0.0.1')")
	heard.more(t)
	for i := range 30 {
		time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond) //lint:sleep a cut comes at any moment
		n.Disconnect(e.name)
		switch i % 3 { // who calls first: Erlang, either, or we while Erlang does not know of the cut yet
		case 0:
			heard.more(t)
		case 1:
			time.Sleep(time.Duration(rng.IntN(1000)) * time.Microsecond) //lint:sleep both ends call at about the same time
		}
		reach()
		heard.more(t)
	}
	if err := banyan.SendName(n.Context(t.Context()), "stream", e.name, etf.Atom("stop")); err != nil {
		t.Fatal(err)
	}
	checkRuns(t, heard, runsOf(t, e.answer(t)))
}

// run is what was sent over one connection.
type run struct {
	connection  string // or none, or edge
	first, last int
}

// runsOf reads [{Connection,First,Last},...].
func runsOf(t *testing.T, list string) (runs []run) {
	t.Helper()
	for text := range strings.SplitSeq(strings.Trim(list, "[{}]"), "},{") {
		var r run
		if _, err := fmt.Sscan(strings.ReplaceAll(text, ",", " "), &r.connection, &r.first, &r.last); err != nil {
			t.Fatal(text, err)
		}
		runs = append(runs, r)
	}
	return runs
}

func checkRuns(t *testing.T, heard *tape, runs []run) {
	t.Helper()
	end := runs[len(runs)-1]
	for heard.got[len(heard.got)-1] != end.last { // which went over a link that nobody has cut
		heard.next(t)
	}
	came, last := make([]bool, end.last+1), 0
	for _, i := range heard.got {
		if i <= last {
			t.Errorf("%d came after %d", i, last)
		}
		came[i], last = true, i
	}
	lost := 0
	for _, r := range runs {
		missing := 0
		for k := r.first; k <= r.last; k++ {
			if !came[k] {
				missing++
			} else if missing > 0 && r.connection != "none" && r.connection != "edge" {
				t.Fatalf("%+v: %d came, but not the %d before it", r, k, missing)
			}
		}
		lost += missing
		if r == end && missing > 0 {
			t.Errorf("%+v: %d are missing, and nobody has cut this one", r, missing)
		}
	}
	t.Logf("%d of %d were lost with links", lost, end.last)
}
