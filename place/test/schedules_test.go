// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

var (
	schedules = flag.Int("schedules", scheduleCount(), "how many random schedules TestSchedules runs")
	firstSeed = flag.Uint64("seed", 1, "the first of them")
)

// checker is who sees everything: each start of a placed process, and each of its effects.
type checker struct {
	mu     sync.Mutex
	fence  db.Fence                     // the register outside of the cluster
	tokens map[string]map[uint64]heldOn // by name and value
	lives  map[banyan.Atom]int          // how often a node was killed: its tokens are nobody's then
	sold   map[string]map[int]bool      // what was answered
	faults []string
	starts int
}

type heldOn struct {
	token db.Token
	node  banyan.Atom
	life  int
}

func (c *checker) fault(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

// effect is what a process does in its name. Virtual time does not go on meanwhile: a token that is valid at the
// beginning is so at the end.
func (c *checker) effect(t db.Token, node banyan.Atom, life int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if life != c.lives[node] || !t.Valid() {
		return // nobody has promised anything
	}
	if err := c.fence.Admit(t.Name(), t.Value()); err != nil {
		c.fault("%s: a valid holder is refused: %v", node, err)
	}
	all := c.tokens[t.Name()]
	if all == nil {
		all = map[uint64]heldOn{}
		c.tokens[t.Name()] = all
	}
	all[t.Value()] = heldOn{t, node, life}
	for value, other := range all {
		if value != t.Value() && other.life == c.lives[other.node] && other.token.Valid() {
			c.fault("two holders of %s: %d on %s, %d on %s", t.Name(), t.Value(), node, value, other.node)
		}
	}
}

// shelf is a placed state: the orders that it has taken.
type shelf struct {
	Orders map[int]bool
	life   int
	see    *checker
}

type order struct{ ID int }

func (m order) Call(s *shelf, self *banyan.Self) (int, error) {
	s.see.effect(place.Token(self), self.Node().Name(), s.life)
	s.Orders[m.ID] = true
	return len(s.Orders), nil
}

// Idempotent: an order that comes twice is one.
func (order) Idempotent() bool { return true }

type orders struct{}

func (orders) Call(s *shelf, _ *banyan.Self) ([]int, error) {
	return slices.Collect(maps.Keys(s.Orders)), nil
}

func init() {
	banyan.RegisterCall[order]("order")
	banyan.RegisterCall[orders]("orders")
}

// newShelf is a shelf's constructor.
type newShelf func(context.Context, *banyan.Self) (*shelf, error)

// shelfOf is a placed shelf, wherever it is.
type shelfOf interface {
	banyan.Via[*shelf]
	Name() string
}

// scheduleCount is small where tests shall be quick.
func scheduleCount() int {
	if needs.All() {
		return 4
	}
	return 1
}

// TestSchedules: whatever happens to nodes, network and processes, no two hold a place at one moment, tokens rise, and
// what was answered is there afterwards.
func TestSchedules(t *testing.T) {
	needs.Time(t)
	runSchedules(t, func(start newShelf) (shelves []shelfOf, placed []place.Placed) {
		for i := range 4 {
			s := place.Singleton(fmt.Sprint("shelf", i), start, place.Saved())
			shelves, placed = append(shelves, s), append(placed, s)
		}
		return shelves, placed
	})
}

// TestTreeSchedules is TestSchedules for the children of trees, of all strategies.
func TestTreeSchedules(t *testing.T) {
	needs.Time(t)
	for _, strategy := range []supervisor.Strategy{supervisor.OneForOne, supervisor.RestForOne, supervisor.OneForAll} {
		t.Run(strategy.String(), func(t *testing.T) {
			runSchedules(t, func(start newShelf) (shelves []shelfOf, placed []place.Placed) {
				tree := place.Tree("store", strategy, supervisor.Intensity(20, time.Second),
					place.Child(supervisor.Worker("shelf", start), place.Count(3), place.Saved()),
					place.Child(supervisor.Worker("counter", start), place.Near("shelf"), place.Saved()))
				for i := range 3 {
					shelves = append(shelves, place.To[*shelf](tree, "shelf", i))
				}
				return append(shelves, place.To[*shelf](tree, "counter")), []place.Placed{tree}
			})
		})
	}
}

func runSchedules(t *testing.T, declare func(newShelf) ([]shelfOf, []place.Placed)) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*schedules); seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, fault := range schedule(t, rand.New(rand.NewPCG(seed, 0)), declare) {
					t.Error(fault)
				}
			})
		})
	}
}

// schedule gives the faults that it has found.
func schedule(t *testing.T, random *rand.Rand, declare func(newShelf) ([]shelfOf, []place.Placed)) []string {
	c := &checker{tokens: map[string]map[uint64]heldOn{}, lives: map[banyan.Atom]int{}, sold: map[string]map[int]bool{}}
	shelves, placed := declare(func(_ context.Context, self *banyan.Self) (*shelf, error) {
		node := self.Node().Name()
		c.mu.Lock()
		life := c.lives[node]
		c.starts++
		c.mu.Unlock()
		c.effect(place.Token(self), node, life)
		return &shelf{Orders: map[int]bool{}, life: life, see: c}, nil
	})
	for _, s := range shelves {
		c.sold[s.Name()] = map[int]bool{}
	}
	s := openIn(t, folder(t), placed...)

	over, stop := context.WithCancel(t.Context())
	var customers sync.WaitGroup
	for i, name := range three {
		customers.Go(func() {
			for id := i; over.Err() == nil; id += len(three) {
				to := shelves[id%len(shelves)]
				_, err := banyan.Call(s.sim.Node(name).Context(t.Context()), to, order{id}, banyan.Timeout(time.Second))
				if err == nil {
					c.mu.Lock()
					c.sold[to.Name()][id] = true
					c.mu.Unlock()
				}
				pass(20 * time.Millisecond)
			}
		})
	}
	for range 8 {
		s.trouble(random, c, shelves, placed)
		pass(time.Duration(random.IntN(2000)) * time.Millisecond)
	}
	stop()
	customers.Wait()
	pass(5 * time.Second)

	for _, to := range shelves {
		ctx, cancel := context.WithTimeout(s.sim.Node("n1@sim").Context(t.Context()), 20*time.Second)
		there, err := banyan.Call(ctx, to, orders{})
		cancel()
		if err != nil {
			c.fault("%s does not come back: %v", to.Name(), err)
			continue
		}
		lost := 0
		for id := range c.sold[to.Name()] {
			if !slices.Contains(there, id) {
				lost++
			}
		}
		if lost > 0 || len(c.sold[to.Name()]) == 0 {
			c.fault("%s: %d of %d answered orders are lost", to.Name(), lost, len(c.sold[to.Name()]))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t.Logf("%d starts, %d orders of the first shelf", c.starts, len(c.sold[shelves[0].Name()]))
	return c.faults
}

// folder is for databases that outlive their nodes. Where the system has such folders it is in memory: a disk takes
// longer than the test.
func folder(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "place")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// trouble is one fault, for a while.
func (s *shop) trouble(random *rand.Rand, c *checker, shelves []shelfOf, placed []place.Placed) {
	name := three[random.IntN(len(three))]
	other := three[random.IntN(len(three))]
	long := time.Duration(random.IntN(4000)) * time.Millisecond
	kind := random.IntN(6)
	s.t.Logf("%v: trouble %d with %s (%s) for %v", time.Now().Format("05.000"), kind, name, other, long)
	switch kind {
	case 0: // the node is killed, and comes back
		c.mu.Lock()
		c.lives[banyan.Atom(name)]++
		c.mu.Unlock()
		s.sim.Kill(name)
		s.close(name)
		pass(long)
		s.sim.Restart(name)
		s.start(name, placed...)
	case 1:
		s.sim.Isolate(name)
		pass(long)
		s.sim.HealAll()
	case 2: // one way, or a link, only
		if name != other {
			s.sim.Drop(name, other)
			pass(long)
			s.sim.HealAll()
		}
	case 3: // a drain, perhaps undone in the middle
		ctx, cancel := context.WithTimeout(s.t.Context(), long/8)
		_ = s.members[name].Quiesce(ctx) // it may take longer
		cancel()
		pass(long / 2)
		if err := s.members[name].Undrain(s.t.Context()); err != nil {
			s.t.Error(err)
		}
	case 4: // a process is killed
		ctx, cancel := context.WithTimeout(s.sim.Node(name).Context(s.t.Context()), time.Second)
		ref, err := shelves[random.IntN(len(shelves))].Resolve(ctx)
		cancel()
		if err == nil && !ref.PID().IsZero() {
			_ = banyan.SendExit(s.sim.Node(name).Context(s.t.Context()), ref.PID(), banyan.ErrKill) // it may be gone
		}
	case 5: // the placer is closed, and started again
		s.placers[name].Close()
		pass(long)
		p, err := place.Start(s.sim.Node(name).Context(s.t.Context()), s.members[name], s.dbs[name], placed...)
		if err != nil && !errors.Is(err, context.Canceled) {
			s.t.Errorf("%s: started again: %v", name, err)
			return
		}
		s.placers[name] = p
	}
}
