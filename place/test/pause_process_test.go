// SPDX-License-Identifier: Apache-2.0

//go:build unix

package place_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// childEnv makes the test's own program a node: its name, the port of epmd, and a directory.
const childEnv = "BANYAN_PLACE_TEST_NODE"

var processNodes = []banyan.Atom{"p1@127.0.0.1", "p2@127.0.0.1", "p3@127.0.0.1"}

func TestMain(m *testing.M) {
	if text := os.Getenv(childEnv); text != "" {
		if err := child(strings.Split(text, " ")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(erltest.Run(m))
}

// witness is told things by the crier, on each node.
type witness struct {
	told  int
	last  map[banyan.Atom]uint64 // of each node, the highest token that it has shown
	over  map[banyan.Atom]uint64 // and that of its last life that is over
	stale int
}

// word is what the crier says.
type word struct {
	From  banyan.Atom
	Token uint64
}

func (m word) Cast(w *witness, _ *banyan.Self) error {
	w.told++
	w.last[m.From] = max(w.last[m.From], m.Token)
	if m.Token <= w.over[m.From] {
		w.stale++
	}
	return nil
}

// lifeOver: the witness's node has heard that another one's life is over.
type lifeOver struct{ Node banyan.Atom }

func (m lifeOver) Cast(w *witness, _ *banyan.Self) error {
	w.over[m.Node] = w.last[m.Node]
	return nil
}

type testimony struct{}

func (testimony) Call(w *witness, _ *banyan.Self) ([]int, error) { return []int{w.told, w.stale}, nil }

// crier is a singleton that tells all witnesses of itself without a pause.
type crier struct{ token uint64 }

type cry struct{}

func (cry) Cast(c *crier, self *banyan.Self) error {
	me := self.Node().Name()
	for range 2000 {
		for _, node := range processNodes {
			if node != me {
				_ = banyan.Cast(self, banyan.At[*witness]("witness", node), word{me, c.token}) // who is away hears nothing
			}
		}
	}
	banyan.CastAfter[*crier](self, time.Millisecond, cry{})
	return nil
}

func init() {
	banyan.RegisterCast[word]("place_test_word")
	banyan.RegisterCall[testimony]("place_test_testimony")
}

func startReal(name string, epmd int) (*banyan.Node, error) {
	return banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{Cookie: "test", Listen: "127.0.0.1:0",
		Names: &dist.EPMD{Port: epmd, Listen: "127.0.0.1"}})))
}

// child takes part until its input ends. It says "here" when the crier starts on it.
func child(args []string) error {
	epmd, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	node, err := startReal(args[0], epmd)
	if err != nil {
		return err
	}
	ctx := node.Context(context.Background())
	defer node.Stop(ctx)
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "test", Listen: "127.0.0.1:0",
		Discovery: []cluster.Discovery{discover.Dir(args[2])}, JoinTime: 2 * time.Second})
	if err != nil {
		return err
	}
	d, err := db.Start(ctx, node, db.Options{Dir: filepath.Join(args[2], args[0]), Expect: processNodes})
	if err != nil {
		return err
	}
	defer d.Close()
	w := &witness{last: map[banyan.Atom]uint64{}, over: map[banyan.Atom]uint64{}}
	ref, err := banyan.SpawnState(node, w, banyan.Name("witness"))
	if err != nil {
		return err
	}
	defer d.OnDown(func(downs []db.Down) {
		for _, o := range downs {
			_ = banyan.Cast(ctx, ref, lifeOver{o.Node}) // the node may be stopping
		}
	})()
	p, err := place.Start(ctx, c, d, place.Singleton("crier", func(_ context.Context, self *banyan.Self) (*crier, error) {
		fmt.Println("here")
		banyan.CastAfter[*crier](self, 0, cry{})
		return &crier{place.Token(self).Value()}, nil
	}, place.Unsaved()))
	if err != nil {
		return err
	}
	defer p.Close()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
	}
	return nil
}

// TestPausedHolder: a node is stopped for three times its lease while its singleton talks to all others, and goes on.
// The singleton is elsewhere by then, and nobody who knows that hears a word of the old one.
func TestPausedHolder(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	epmd, dir := erltest.FreePort(t), t.TempDir()
	outside, err := startReal("outside@127.0.0.1", epmd)
	if err != nil {
		t.Fatal(err)
	}
	defer outside.Stop(context.Background())
	here := make(chan int, 100)
	programs := make([]*harness.Process, len(processNodes))
	for i, name := range processNodes {
		cmd := harness.Self().WithEnv(fmt.Sprintf("%s=%s %d %s", childEnv, name, epmd, dir))
		cmd.Consume = func(string) bool {
			here <- i
			return true
		}
		programs[i] = harness.Start(t, cmd)
	}
	next := func() int {
		t.Helper()
		select {
		case i := <-here:
			return i
		case <-time.After(60 * time.Second):
			t.Fatal("the crier does not start")
			return -1
		}
	}
	ask := func(i int) (told, stale int) {
		t.Helper()
		ctx := outside.Context(t.Context())
		r, err := banyan.Call(ctx, banyan.At[*witness]("witness", processNodes[i]), testimony{}, banyan.Timeout(20*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		return r[0], r[1]
	}
	holder := next()
	others := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == holder })
	rounds, _ := strconv.Atoi(os.Getenv("BANYAN_PLACE_PAUSES"))
	for range max(rounds, 1) {
		hears := func(i int) {
			t.Helper()
			before, _ := ask(i)
			for end := time.Now().Add(30 * time.Second); ; {
				if now, _ := ask(i); now > before+10000 {
					return
				}
				if time.Now().After(end) {
					t.Fatalf("%s hears nothing of the crier", processNodes[i])
				}
			}
		}
		hears(others[0])
		hears(others[1])
		programs[holder].Signal(syscall.SIGSTOP)
		successor := next()
		time.Sleep(3 * time.Second) //lint:sleep a pause of three leases
		programs[holder].Signal(syscall.SIGCONT)
		third := 3 - holder - successor
		hears(holder)
		hears(third)
		for _, i := range []int{third, successor} {
			if told, stale := ask(i); stale > 0 {
				t.Errorf("%s took %d of %d words from one whose node it knew to be over", processNodes[i], stale, told)
			}
		}
		holder = successor
		others = slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == holder })
	}
}
