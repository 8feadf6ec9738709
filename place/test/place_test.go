// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// till is a server whose money must not get lost, nor be in two tills.
type till struct {
	Money int
	Last  int // the last payment: one that comes twice counts once
	where banyan.Atom
	token uint64
}

func newTill(_ context.Context, self *banyan.Self) (*till, error) {
	t := place.Token(self)
	if !t.Valid() {
		return nil, errors.New("a till without a valid token")
	}
	return &till{where: self.Node().Name(), token: t.Value()}, nil
}

type pay struct{ N, ID int }

type receipt struct {
	Money int
	Where banyan.Atom
	Token uint64
}

func (m pay) Call(t *till, _ *banyan.Self) (receipt, error) {
	if m.ID != t.Last {
		t.Money += m.N
		t.Last = m.ID
	}
	return receipt{t.Money, t.where, t.token}, nil
}

type crash struct{}

func (crash) Cast(*till, *banyan.Self) error { return errors.New("the drawer is stuck") }

func init() {
	banyan.RegisterCall[pay]("pay")
	banyan.RegisterCast[crash]("crash")
	banyan.RegisterType[receipt]("receipt")
}

// shop is a cluster with a database, in the virtual time of a bubble.
type shop struct {
	t        *testing.T
	dir      string // "": the databases are in memory
	names    []string
	version  string // of the program, of nodes that are started from now on
	capacity int    // of each node
	sim      *banyantest.Sim
	mu       sync.Mutex
	members  map[string]*cluster.Cluster
	dbs      map[string]*db.DB
	placers  map[string]*place.Placer
}

var three = []string{"n1@sim", "n2@sim", "n3@sim"}

func open(t *testing.T, placed ...place.Placed) *shop { return openIn(t, "", placed...) }

func openIn(t *testing.T, dir string, placed ...place.Placed) *shop {
	return openNodes(t, dir, three, nil, placed...)
}

func openNodes(t *testing.T, dir string, names []string, opts []banyan.Option, placed ...place.Placed) *shop {
	return (&shop{t: t, dir: dir, names: names}).open(opts, placed...)
}

func (s *shop) open(opts []banyan.Option, placed ...place.Placed) *shop {
	t, names := s.t, s.names
	s.members, s.dbs, s.placers = map[string]*cluster.Cluster{}, map[string]*db.DB{}, map[string]*place.Placer{}
	s.sim = banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.NodeOptions(opts...))
	var work sync.WaitGroup
	for _, name := range names {
		work.Go(func() { s.start(name, placed...) })
	}
	work.Wait()
	t.Cleanup(func() {
		for name := range s.dbs {
			s.close(name)
		}
	})
	if t.Failed() {
		t.FailNow()
	}
	pass(5 * time.Second)
	return s
}

func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
}

func (s *shop) start(name string, placed ...place.Placed) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	node := s.sim.Node(name)
	c, err := cluster.Start(ctx, node, s.config(name))
	if err != nil {
		s.t.Errorf("%s: %v", name, err)
		return
	}
	o := db.Options{}
	for _, n := range s.names {
		o.Expect = append(o.Expect, banyan.Atom(n))
	}
	if s.dir != "" {
		o.Dir = filepath.Join(s.dir, name)
	}
	d, err := db.Start(ctx, node, o)
	if err != nil {
		s.t.Errorf("%s: %v", name, err)
		return
	}
	p, err := place.Start(ctx, c, d, placed...)
	if err != nil {
		s.t.Errorf("%s: %v", name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members[name], s.dbs[name], s.placers[name] = c, d, p
}

// config is that of a node of the simulated network.
func (s *shop) config(name string) cluster.Config {
	addr := func(name string) string { return net.JoinHostPort(s.sim.Host(name).IP().String(), "7946") }
	return cluster.Config{
		Secret: "secret", Listen: addr(name), Network: s.sim.Host(name), Version: s.version, Capacity: s.capacity,
		Discovery: []cluster.Discovery{discover.Static(addr("n1@sim"), addr("n2@sim"))},
	}
}

func (s *shop) close(name string) {
	s.placers[name].Close()
	if err := s.dbs[name].Close(); err != nil {
		s.t.Errorf("%s: %v", name, err)
	}
	delete(s.dbs, name)
}

// pay calls the till from a node.
func (s *shop) pay(from string, to *place.Single[*till], n int) (receipt, error) {
	return banyan.Call(s.sim.Node(from).Context(s.t.Context()), to, pay{n, 1}, banyan.Timeout(10*time.Second))
}

// payAtLast goes on as one does whose payment must arrive: a call that was on its way to a lost node may have been
// handled, and is not sent again by itself.
func (s *shop) payAtLast(from string, to *place.Single[*till], n int) (r receipt, err error) {
	for range 50 {
		r, err = banyan.Call(s.sim.Node(from).Context(s.t.Context()), to, pay{n, 2}, banyan.Timeout(200*time.Millisecond))
		if !errors.Is(err, banyan.ErrDied) && !errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, banyan.ErrNotDelivered) {
			break
		}
	}
	return r, err
}

// TestSingletonComesBack: whatever ends the node or the process, it is somewhere else or here again, with its state
// and a higher token.
func TestSingletonComesBack(t *testing.T) {
	needs.Time(t)
	for _, c := range []struct {
		what  string
		do    func(s *shop, node string)
		moves bool
		most  time.Duration
	}{
		{"crash", func(s *shop, _ string) {
			if err := banyan.Cast(s.sim.Node("n2@sim").Context(s.t.Context()), drawer, crash{}); err != nil {
				s.t.Error(err)
			}
		}, false, 100 * time.Millisecond},
		{"kill", func(s *shop, node string) { s.sim.Kill(node) }, true, 2500 * time.Millisecond},
		{"cut off", func(s *shop, node string) { s.sim.Isolate(node) }, true, 2500 * time.Millisecond},
		{"drain", func(s *shop, node string) {
			if err := s.members[node].Quiesce(s.t.Context()); err != nil {
				s.t.Error(err)
			}
		}, true, 100 * time.Millisecond},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := open(t, drawer)
				before, err := s.pay("n1@sim", drawer, 5)
				if err != nil {
					t.Fatal(err)
				}
				other := "n1@sim"
				if before.Where == "n1@sim" {
					other = "n2@sim"
				}
				c.do(s, string(before.Where))
				began := time.Now()
				after, err := s.payAtLast(other, drawer, 2)
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > c.most {
					t.Errorf("it was away for %v", took)
				}
				if after.Money != 7 {
					t.Errorf("%d in the till, want 7", after.Money)
				}
				if moved := after.Where != before.Where; moved != c.moves || after.Token < before.Token || moved && after.Token == before.Token {
					t.Errorf("first %+v, then %+v", before, after)
				}
			})
		})
	}
}

var drawer = place.Singleton("drawer", newTill, place.Saved())

// TestSingletonsAreSpread: many go to all nodes; a node that joins takes none away.
func TestSingletonsAreSpread(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		var tills []*place.Single[*till]
		var placed []place.Placed
		for i := range 12 {
			s := place.Singleton(fmt.Sprint("till", i), newTill)
			tills, placed = append(tills, s), append(placed, s)
		}
		s := open(t, placed...)
		on := map[banyan.Atom]int{}
		for _, to := range tills {
			r, err := s.pay("n1@sim", to, 1)
			if err != nil {
				t.Fatal(err)
			}
			on[r.Where]++
		}
		if len(on) < 2 {
			t.Errorf("they are all in one place: %v", on)
		}
		if list := s.placers["n3@sim"].List(); len(list) != 12 || list[0].Node == "" || len(list[0].Next) != 3 {
			t.Errorf("the list says %+v", list)
		}
	})
}

// TestCallToNowhere: what cannot be reached is said at the deadline, as an error that is safe to answer by asking
// again.
func TestCallToNowhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := place.Singleton("other", newTill)
		s := open(t, drawer)
		if _, err := s.pay("n1@sim", other, 1); !errors.Is(err, place.ErrNotStarted) {
			t.Errorf("one that was not declared: %v", err)
		}
		r, err := s.pay("n1@sim", drawer, 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range three {
			if n != string(r.Where) {
				s.sim.Isolate(n)
			}
		}
		if err := s.placers[string(r.Where)].Ready(); err != nil {
			t.Errorf("with a majority it is not ready: %v", err)
		}
		pass(3 * time.Second)
		if s.placers[string(r.Where)].Ready() == nil {
			t.Error("without a majority it is ready")
		}
		began := time.Now()
		_, err = banyan.Call(s.sim.Node(string(r.Where)).Context(t.Context()), drawer, pay{1, 2}, banyan.Timeout(time.Second))
		if !errors.Is(err, banyan.ErrNotDelivered) && !errors.Is(err, banyan.ErrDied) {
			t.Errorf("without a majority: %v after %v", err, time.Since(began))
		}
		s.sim.HealAll()
	})
}
