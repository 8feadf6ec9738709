// SPDX-License-Identifier: Apache-2.0

package model

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// world is one program while it runs, and the ledger of what happened in it.
type world struct {
	t     *testing.T
	sim   *banyantest.Sim
	nodes []*banyan.Node
	local bool // nothing harms the network

	mu       sync.Mutex
	subjects []*subject
	byPID    map[banyan.PID]*subject
	jobs     map[int]*job
	pauses   []pause
	broken   map[string]bool
	steady   []banyan.Ref[*server] // one on each node, that nobody harms
	witness  []*witness            // likewise
	exams    []func()              // what must hold when all rest
	owned    []func()              // end what steps have started
	pools    int                   // and other things, for names of their own
	tables   []*ets.Set[int, int]
	named    map[banyan.Atom]*subject // who was given a name last
	ran      map[string]bool          // rare steps
}

// current is where messages that came over a link find the ledger. One program runs at a time.
var current *world

// step is one kind of thing that programs do. It runs on a goroutine of the program, beside others.
type step struct {
	name    string
	weight  int
	nodes   int            // it needs that many
	harms   bool           // the network: calls may end with ErrNoConnection
	visible bool           // its nodes are, as global wants them
	rare    bool           // at most once in a program: it takes long
	prepare func(w *world) // before the program begins, if it has this step
	run     func(w *world, r *rand.Rand)
}

// pause is a goroutine that stood still.
type pause struct {
	from, to time.Time // to is zero while it does
}

// broke notes a broken promise, once for each text.
func (w *world) broke(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.broken[text] {
		w.broken[text] = true
		w.t.Errorf("%s broken promise: %s", time.Now().Format("15:04:05.000000"), text)
	}
}

// standsStill is pausepoint's controlling function: it keeps account of who stood still and for how long.
func (w *world) standsStill(f func(string)) func(string) {
	return func(name string) {
		start := time.Now()
		w.mu.Lock()
		i := len(w.pauses)
		w.pauses = append(w.pauses, pause{from: start})
		w.mu.Unlock()
		f(name)
		w.mu.Lock()
		w.pauses[i].to = time.Now()
		w.mu.Unlock()
	}
}

// excused is how much later than promised something may be because goroutines stood still since a time. With mu held.
func (w *world) excused(since time.Time) (d time.Duration) {
	now := time.Now()
	for _, p := range w.pauses {
		if p.to.IsZero() {
			p.to = now
		}
		if p.from.Before(since) {
			p.from = since
		}
		if d1 := p.to.Sub(p.from); d1 > 0 {
			d += d1
		}
	}
	return d
}

// late reports whether something that was due is overdue by more than a moment, pauses left out. With mu held.
func (w *world) late(due time.Time) bool {
	const moment = 100 * time.Millisecond // a scheduler that replaces workers, a round trip
	return time.Since(due) > moment+w.excused(due.Add(-time.Minute))
}

const calm = 2 * time.Minute // longer than anything that a program begins

// runProgram makes a program of a seed, runs it, and lets it come to rest.
func runProgram(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{t: t, byPID: map[banyan.PID]*subject{}, jobs: map[int]*job{}, broken: map[string]bool{}, ran: map[string]bool{}, named: map[banyan.Atom]*subject{}, local: true}
	current = w
	names := []string{"a@sim", "b@sim", "c@sim"}[:1+r.IntN(3)*r.IntN(2)]
	steps := choose(r, len(names))
	if len(steps) == 0 {
		t.Skip("no such steps")
	}
	visible := false
	for _, s := range steps {
		t.Logf("it has the step %q", s.name)
		w.local = w.local && !s.harms
		visible = visible || s.visible
	}
	w.sim = banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.Seed(seed), banyantest.Latency(0, time.Duration(r.IntN(5000))*time.Microsecond),
		banyantest.DistConfig(func(c *dist.Config) { c.Visible = visible }), banyantest.NodeOptions(banyan.WithWorkers(8), banyan.WithLogger(quiet)))
	for _, name := range names {
		w.nodes = append(w.nodes, w.sim.Node(name))
	}
	w.sim.Connect()
	for _, s := range steps {
		if s.prepare != nil {
			s.prepare(w)
		}
	}
	rest(time.Minute)
	synctest.Wait()
	before := make([]int, len(w.nodes))
	for i, n := range w.nodes {
		before[i] = n.Stats().Processes
	}
	for _, n := range w.nodes {
		w.begin(n)
	}
	longest := []time.Duration{time.Microsecond, 10 * time.Millisecond, time.Second, 10 * time.Second}[r.IntN(4)]
	restore := pausepoint.Control(w.standsStill(pausepoint.Seeded(seed, longest)))
	var drivers sync.WaitGroup
	for i := range 1 + r.IntN(6) {
		r := rand.New(rand.NewPCG(seed, uint64(i)+1))
		drivers.Go(func() {
			for range 5 + r.IntN(40) {
				w.one(steps, r)
				if r.IntN(3) == 0 {
					rest(time.Duration(r.ExpFloat64() * float64(100*time.Millisecond)))
				}
			}
		})
	}
	drivers.Wait()
	restore()
	w.sim.HealAll()
	rest(calm)
	w.sim.Connect()
	rest(calm)
	synctest.Wait()
	w.audit()
	for _, exam := range w.exams {
		exam()
	}
	w.auditRoom() // last: it leaves mailboxes full
	w.end()
	rest(calm)
	synctest.Wait()
	for i, n := range w.nodes {
		for _, name := range n.Registered() {
			if strings.HasPrefix(string(name), "name") {
				w.broke("names of the dead are free: one is not")
			}
		}
		if s := n.Stats(); s.Processes != before[i] || s.QueuedBytes != 0 || s.Stuck != 0 {
			left := map[string]int{}
			n.Processes(func(p banyan.ProcessInfo) bool { left[p.Kind]++; return true })
			w.broke("nothing is left of processes that have ended: %d are there, %d before, with %d bytes: %v", s.Processes, before[i], s.QueuedBytes, left)
		}
	}
}

// choose takes a few kinds of steps: a program that does little of everything finds less than one that does much of
// something.
func choose(r *rand.Rand, nodes int) (some []step) {
	re := regexp.MustCompile(*only)
	var fit []step
	for _, s := range steps {
		if re.MatchString(s.name) && s.nodes <= nodes {
			fit = append(fit, s)
		}
	}
	for _, i := range r.Perm(len(fit)) {
		if len(some) < 1+r.IntN(8) {
			some = append(some, fit[i])
		}
	}
	return some
}

// one runs one step, and says which of them panicked.
func (w *world) one(steps []step, r *rand.Rand) {
	sum := 0
	for _, s := range steps {
		sum += s.weight
	}
	k := r.IntN(sum)
	for _, s := range steps {
		k -= s.weight
		if k >= 0 {
			continue
		}
		if s.rare {
			w.mu.Lock()
			ran := w.ran[s.name]
			w.ran[s.name] = true
			w.mu.Unlock()
			if ran {
				return
			}
		}
		defer func() {
			if v := recover(); v != nil {
				w.broke("%s panics in its caller: %v", s.name, v)
				w.t.Logf("%s", debug.Stack())
			}
		}()
		s.run(w, r)
		return
	}
}

// outside is a context for what the program does outside of processes.
func outside(n *banyan.Node) context.Context { return n.Context(context.Background()) }

// rest lets virtual time pass.
func rest(d time.Duration) { <-time.After(d) }

// unable notes that something could not be done that must be possible, unless goroutines stood still for longer than
// its deadline.
func (w *world) unable(promise string, err error) {
	w.mu.Lock()
	excused := errors.Is(err, banyan.ErrTimeout) && w.excused(time.Now().Add(-time.Minute)) > time.Second
	w.mu.Unlock()
	if !excused {
		w.broke("%s: %v", promise, text(err))
	}
}
