// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// leaseTime is how long a node may be silent until what it holds is free. A leader that is lost with it is replaced
// meanwhile.
const leaseTime = 2 * time.Second

// simulated is a database on three simulated nodes, in the virtual time of a bubble.
type simulated struct {
	t     *testing.T
	sim   *banyantest.Sim
	dirs  string // "": in memory
	dbs   map[string]*db.DB
	names map[string]*db.Names
}

var threeNodes = []string{"n1@sim", "n2@sim", "n3@sim"}

// simulate starts the nodes, and waits until each has its copy of what the others know.
func simulate(t *testing.T, dirs string) *simulated {
	s := &simulated{t: t, dirs: dirs, dbs: map[string]*db.DB{}, names: map[string]*db.Names{}}
	s.sim = banyantest.Cluster(t, banyantest.Nodes(threeNodes...))
	s.sim.Connect()
	s.start(threeNodes...)
	t.Cleanup(func() {
		for name := range s.dbs {
			s.close(name)
		}
	})
	pass(5 * time.Second)
	return s
}

// pass lets time pass in the bubble.
func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
}

func (s *simulated) start(names ...string) {
	s.t.Helper()
	var mu sync.Mutex
	var work sync.WaitGroup
	for _, name := range names {
		work.Go(func() {
			ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
			defer cancel()
			o := db.Options{Expect: []banyan.Atom{"n1@sim", "n2@sim", "n3@sim"}}
			if s.dirs != "" {
				o.Dir = s.dirs + "/" + name
			}
			d, err := db.Start(ctx, s.sim.Node(name), o)
			if err != nil {
				s.t.Errorf("%s: %v", name, err)
				return
			}
			n, err := db.StartNames(d, s.sim.Node(name))
			if err != nil {
				s.t.Errorf("%s: %v", name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			s.dbs[name], s.names[name] = d, n
		})
	}
	work.Wait()
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// close closes a node's part of the database. One that was killed says nothing more to the others by that.
func (s *simulated) close(name string) {
	s.names[name].Close()
	if err := s.dbs[name].Close(); err != nil {
		s.t.Errorf("%s: %v", name, err)
	}
	delete(s.dbs, name)
	delete(s.names, name)
}

// process is one that waits for its end.
func (s *simulated) process(node string) banyan.PID {
	s.t.Helper()
	pid, err := banyan.Go(s.sim.Node(node), func(self *banyan.Self) error {
		_, err := self.Receive(self.Context())
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return pid
}

// TestNameIsFreeInVirtualTime: the node of a name's holder is killed, stands still or is cut off. Within a lease
// another node has the name, with a higher token, and the old token is refused.
func TestNameIsFreeInVirtualTime(t *testing.T) {
	needs.Time(t)
	for _, c := range []struct {
		what, node string
		fail       func(c *banyantest.Sim, name string)
		back       func(s *simulated, name string)
	}{
		{"killed", "n3@sim", (*banyantest.Sim).Kill, nil},
		{"killed, and it led", "n1@sim", (*banyantest.Sim).Kill, nil},
		// To the others a node that stands still is one whose streams do; when it goes on, all arrives that was held.
		{"paused", "n3@sim", (*banyantest.Sim).Isolate, func(s *simulated, _ string) { s.sim.HealAll() }},
		{"partitioned until its links end", "n3@sim", (*banyantest.Sim).Isolate, func(s *simulated, _ string) {
			pass(90 * time.Second)
			s.sim.HealAll()
			s.sim.Connect()
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := simulate(t, "")
				witness := "n2@sim"
				old, err := s.names[c.node].Register(t.Context(), "till", s.process(c.node))
				if err != nil {
					t.Fatal(err)
				}
				heir := s.process(witness)
				if _, err := s.names[witness].Register(t.Context(), "till", heir); !errors.Is(err, db.ErrNameTaken) {
					t.Fatalf("a name that is held: %v", err)
				}
				began := time.Now()
				c.fail(s.sim, c.node)
				var next db.Token
				for {
					next, err = s.names[witness].Register(t.Context(), "till", heir)
					if err == nil {
						break
					}
					if time.Since(began) > time.Minute {
						t.Fatalf("the name is not free: %v", err)
					}
					pass(10 * time.Millisecond)
				}
				if took := time.Since(began); took > leaseTime {
					t.Errorf("the name was free after %v", took)
				} else {
					t.Logf("free after %v", took)
				}
				if old.Valid() || !next.Valid() || next.Value() <= old.Value() {
					t.Errorf("token %v valid %v, then %v valid %v", old, old.Valid(), next, next.Valid())
				}
				if c.back != nil {
					c.back(s, c.node)
					pass(5 * time.Second)
					if _, err := s.names[c.node].Register(t.Context(), "another", s.process(c.node)); err != nil {
						t.Errorf("the node that is back gets no name: %v", err)
					}
				}
				for name, d := range s.dbs {
					check := func(token db.Token) error {
						return d.Update(t.Context(), func(tx *db.Tx) error { return s.names[name].Check(tx, "till", token.Value()) })
					}
					if c.back == nil && name == c.node {
						continue
					}
					if err := check(old); !errors.Is(err, db.ErrStale) {
						t.Errorf("%s: the old token: %v", name, err)
					}
					if err := check(next); err != nil {
						t.Errorf("%s: the new token: %v", name, err)
					}
				}
				if old.Valid() || !next.Valid() {
					t.Errorf("in the end: old %v, new %v", old.Valid(), next.Valid())
				}
			})
		})
	}
}

// TestOnlyTheDeadAreDown: nodes join, and are killed and started again, with their folders and without. OnDown hears of
// the lives that have ended, and of no other; and the incarnations of a name rise, whether its folder is there or not.
func TestOnlyTheDeadAreDown(t *testing.T) {
	needs.Time(t)
	for _, dirs := range []string{"", t.TempDir()} {
		synctest.Test(t, func(t *testing.T) {
			s := simulate(t, dirs)
			killed := map[string]bool{}
			last := map[banyan.Atom]uint64{}
			var mu sync.Mutex
			defer s.dbs["n1@sim"].OnDown(func(list []db.Down) {
				mu.Lock()
				defer mu.Unlock()
				for _, d := range list {
					if life := fmt.Sprint(d.Node, d.Incarnation); !killed[life] {
						t.Errorf("%+v: nothing of it was killed", d)
					}
				}
			})()
			lives := func() {
				t.Helper()
				list, err := s.dbs["n1@sim"].Lives(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				newest := map[banyan.Atom]uint64{}
				for _, l := range list {
					if !l.Over {
						newest[l.Node] = max(newest[l.Node], l.Incarnation)
					}
				}
				for name := range s.dbs {
					if name := banyan.Atom(name); newest[name] == 0 {
						t.Errorf("%s does not live", name)
					}
				}
				last = newest
			}
			s.sim.Start("n4@sim")
			s.sim.Connect("n1@sim", "n2@sim", "n3@sim", "n4@sim")
			s.start("n4@sim")
			pass(5 * time.Second)
			lives()
			for i := range 4 {
				name := []string{"n3@sim", "n4@sim", "n2@sim"}[i%3]
				before := last[banyan.Atom(name)]
				mu.Lock()
				killed[fmt.Sprint(name, before)] = true
				mu.Unlock()
				s.sim.Kill(name)
				s.close(name)
				pass(time.Duration(i%4) * time.Second)
				s.sim.Restart(name)
				s.sim.Connect("n1@sim", "n2@sim", "n3@sim", "n4@sim")
				s.start(name)
				pass(5 * time.Second)
				lives()
				if now := last[banyan.Atom(name)]; now <= before {
					t.Errorf("%s: incarnation %d after %d", name, now, before)
				}
			}
		})
	}
}
