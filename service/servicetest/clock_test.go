// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type parkingMeter struct{ Coins, Rung int }

// insertCoins adds coins. With Ring it also sets a reminder and sends a delayed post.
type insertCoins struct {
	N    int
	Ring time.Duration
}

type ringMeter struct{}

type ringByPost struct{}

var meterKind atomic.Pointer[place.Kind[*parkingMeter]]

func (m insertCoins) Call(p *parkingMeter, self *banyan.Self) (parkingMeter, error) {
	p.Coins += m.N
	if m.Ring == 0 {
		return *p, nil
	}
	if err := place.Remind(self, "ring", time.Now().Add(m.Ring), ringMeter{}); err != nil {
		return *p, err
	}
	return *p, place.Post(self, meterKind.Load().Of("bell"), ringByPost{}, place.After(m.Ring))
}

func (ringMeter) Cast(p *parkingMeter, _ *banyan.Self) error  { p.Rung++; return nil }
func (ringByPost) Cast(p *parkingMeter, _ *banyan.Self) error { p.Rung++; return nil }

func init() {
	banyan.RegisterCall[insertCoins]("%insert_coins")
	banyan.RegisterCast[ringByPost]("%ring_by_post")
	place.RegisterReminder[ringMeter]("ring_meter")
}

const (
	meterKeys = 12
	meterLife = 40 * time.Second
	// meterNotice is enough to detect a wrong clock and to move all shards.
	meterNotice = 4 * time.Second
)

// parking is a cluster whose clocks a test can set.
type parking struct {
	*servicetest.Cluster
	t       *testing.T
	nodes   int
	offsets *wallclock.Offsets
	meters  *place.Kind[*parkingMeter]
	warden  *place.Single[*parkingMeter]
	starts  [5]atomic.Int64 // of meters and of the warden, by node
}

func (p *parking) newMeter(_ context.Context, self *banyan.Self) (*parkingMeter, error) {
	p.starts[self.Node().Name()[1]-'0'].Add(1)
	return &parkingMeter{}, nil
}

func runParking(t *testing.T, offsets []time.Duration, f func(*parking)) {
	p := &parking{t: t, nodes: len(offsets), offsets: &wallclock.Offsets{}}
	p.meters = place.Entities("meter", p.newMeter, place.Transactional(), place.Shards(6), place.ExpireAfter(meterLife),
		place.KeepReceipts(meterLife), place.Idle(2*time.Second))
	p.warden = place.Singleton("warden", p.newMeter, place.Unsaved(), place.Prefer(banyan.Atom(fmt.Sprintf("n%d@sim", p.nodes-1))))
	meterKind.Store(p.meters)
	p.set(offsets...)
	servicetest.RunService(t, p.nodes, func(c *servicetest.Cluster) {
		p.Cluster = c
		f(p)
	}, p.meters, p.warden, p.offsets)
}

func (p *parking) set(offsets ...time.Duration) {
	for i, d := range offsets {
		p.offsets.Set(i, d)
	}
}

func (p *parking) clock(node int) *wallclock.Clock { return wallclock.Of(p.Service(node).Node) }

func (p *parking) call(key string, m insertCoins, opts ...banyan.CallOption) parkingMeter {
	p.t.Helper()
	got, err := banyan.Call(p.On(0), p.meters.Of(key), m, opts...)
	if err != nil {
		p.t.Fatalf("call %s: %v", key, err)
	}
	return got
}

// all calls each meter, and checks the reply.
func (p *parking) all(m insertCoins, want parkingMeter, opts ...banyan.CallOption) {
	p.t.Helper()
	for i := range meterKeys {
		if got := p.call(fmt.Sprint(i), m, opts...); got != want {
			p.t.Fatalf("meter %d is %+v, want %+v", i, got, want)
		}
	}
}

// expect checks each node: '+' is ready and checked, 'p' is ready with expiry paused, and 'x' is excluded.
func (p *parking) expect(want string) {
	p.t.Helper()
	for i, state := range want {
		ready := p.Service(i).Placer.Ready()
		if checked := p.clock(i).Checked(); checked != (state == '+') || (ready == nil) != (state != 'x') {
			p.t.Fatalf("node %d of %q: checked %v, ready: %v; %+v", i, want, checked, ready, p.clock(i).Setting())
		}
		if problem := p.clock(i).Setting().Problem; (problem == "") != (state == '+') {
			p.t.Fatalf("node %d of %q reports %q", i, want, problem)
		}
		if state != 'x' {
			continue
		}
		ready = p.Service(i).Ready(p.On(i))
		if !strings.Contains(fmt.Sprint(ready), "wall clock is") {
			p.t.Errorf("node %d has the readiness %v", i, ready)
		}
		for _, placed := range p.Service(0).Placer.List() {
			if placed.Node == "" || p.Number(placed.Node) == i {
				p.t.Fatalf("%s is on %q", placed.Name, placed.Node)
			}
		}
	}
}

func (p *parking) holds(node int) bool {
	return slices.ContainsFunc(p.Service(0).Placer.List(), func(placed place.Placement) bool {
		return strings.HasPrefix(placed.Name, "meter/") && p.Number(placed.Node) == node
	})
}

func (p *parking) stored() int {
	p.t.Helper()
	n, err := p.meters.Count(p.On(0))
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

func TestWrongClockGetsNoWork(t *testing.T) {
	for _, offset := range []time.Duration{time.Hour, -5 * time.Minute} {
		runParking(t, []time.Duration{0, 3 * time.Second, offset}, func(p *parking) {
			p.all(insertCoins{N: 1}, parkingMeter{Coins: 1})
			p.expect("++x")
			if n := p.starts[2].Load(); n > 0 {
				t.Errorf("the node has started %d processes", n)
			}
			if d := time.Until(p.clock(2).Now()); d.Abs() > wallclock.Tolerance {
				t.Errorf("the node's time is off by %v", d)
			}
			p.offsets.Set(2, 0)
			p.Pass(20 * time.Second)
			p.expect("+++")
			if !p.holds(2) {
				t.Error("the node has no shard after its clock was set")
			}
		})
	}
}

// Nothing is deleted or fired early, and what is written before the jump is noticed has the right times.
func TestClockJumps(t *testing.T) {
	needs.Time(t)
	const h = time.Hour
	for _, test := range []struct {
		name    string
		offsets []time.Duration
		want    string
	}{
		{"one forward", []time.Duration{0, 0, h}, "++x"},
		{"one backward", []time.Duration{0, 0, -h}, "++x"},
		{"two of three alike", []time.Duration{0, h, h}, "ppp"},
		{"two of three apart", []time.Duration{0, h, -h}, "ppp"},
		{"one of two", []time.Duration{0, h}, "pp"},
	} {
		t.Run(test.name, func(t *testing.T) {
			right := make([]time.Duration, len(test.offsets))
			runParking(t, right, func(p *parking) {
				p.all(insertCoins{N: 1, Ring: 20 * time.Second}, parkingMeter{Coins: 1})
				p.set(test.offsets...)
				if p.clock(p.nodes - 1).Checked() {
					t.Error("the clock is checked right after its jump")
				}
				p.all(insertCoins{N: 1}, parkingMeter{Coins: 2}, place.Once("second"))
				p.Pass(meterNotice)
				p.expect(test.want)
				p.set(right...)
				p.Pass(meterNotice)
				p.expect(strings.Repeat("+", p.nodes))
				p.all(insertCoins{N: 1}, parkingMeter{Coins: 2}, place.Once("second"))
				p.all(insertCoins{}, parkingMeter{Coins: 2})
				if bell := p.call("bell", insertCoins{}); bell.Rung > 0 {
					t.Errorf("%d delayed posts came early", bell.Rung)
				}
				p.Pass(15 * time.Second)
				p.all(insertCoins{}, parkingMeter{Coins: 2, Rung: 1})
				if bell := p.call("bell", insertCoins{}); bell.Rung != meterKeys {
					t.Errorf("%d delayed posts came, want %d", bell.Rung, meterKeys)
				}
			})
		})
	}
}

// Nodes that restart with wrong clocks do not move the cluster's time, even as a majority.
func TestWrongClocksAfterRestarts(t *testing.T) {
	needs.Time(t)
	runParking(t, make([]time.Duration, 3), func(p *parking) {
		p.all(insertCoins{N: 1, Ring: 30 * time.Minute}, parkingMeter{Coins: 1})
		for _, node := range []int{2, 1} {
			p.offsets.Set(node, time.Hour)
			if err := p.Restart(node); err != nil {
				t.Fatal(err)
			}
		}
		p.expect("ppp")
		p.all(insertCoins{}, parkingMeter{Coins: 1})
	})
}

// While expiry is paused, sleeping entities stay asleep, and their reminders fire. Afterwards they expire.
func TestPausedExpiryResumes(t *testing.T) {
	needs.Time(t)
	runParking(t, []time.Duration{0, time.Hour}, func(p *parking) {
		p.expect("pp")
		p.all(insertCoins{N: 1}, parkingMeter{Coins: 1})
		p.call("late", insertCoins{Ring: meterLife + 15*time.Second})
		p.Pass(meterLife + 5*time.Second)
		before := p.starts[0].Load() + p.starts[1].Load()
		p.Pass(20 * time.Second)
		if n := p.starts[0].Load() + p.starts[1].Load() - before; n != 2 {
			t.Errorf("%d entities were started, want 2: one for a reminder, and one for a post", n)
		}
		if n := p.stored(); n != meterKeys+2 {
			t.Fatalf("%d meters are stored, want %d", n, meterKeys+2)
		}
		p.set(0, 0)
		p.Pass(2*wallclock.Recheck + meterNotice)
		p.expect("++")
		if p.stored() != 2 {
			t.Errorf("%d meters are stored, want 2", p.stored())
		}
	})
}

// What a clock wrote while it was behind keeps its lifetime when the clock is corrected, also on a node that restarts.
func TestCorrectedClockExpiresNothingEarly(t *testing.T) {
	needs.Time(t)
	const h = time.Hour
	for _, offsets := range [][]time.Duration{{-h}, {0, -h}, {0, -h, -h}} {
		runParking(t, offsets, func(p *parking) {
			p.all(insertCoins{N: 1}, parkingMeter{Coins: 1}, place.Once("first"))
			p.set(make([]time.Duration, p.nodes)...)
			p.Pass(meterNotice)
			if p.nodes == 3 {
				if err := p.Restart(1); err != nil {
					t.Fatal(err)
				}
				if p.clock(1).Horizon(meterLife) > time.Now().Add(-h/2).UnixMicro() {
					t.Error("the restarted node does not know of the correction")
				}
			}
			p.expect(strings.Repeat("+", p.nodes))
			if d := time.Until(p.clock(0).Now()); d != 0 {
				t.Errorf("the node's time is off by %v", d)
			}
			p.all(insertCoins{N: 1}, parkingMeter{Coins: 1}, place.Once("first"))
			p.all(insertCoins{}, parkingMeter{Coins: 1})
			p.Pass(meterLife + 2*wallclock.Recheck)
			if n := p.stored(); n != 0 {
				t.Errorf("offsets %v: %d meters have not expired", offsets, n)
			}
		})
	}
}

func TestWrongClockKeepsAKindThatOnlyItHas(t *testing.T) {
	runParking(t, make([]time.Duration, 3), func(p *parking) {
		garages := place.Entities("garage", p.newMeter, place.Transactional(), place.Shards(2))
		p.offsets.Set(2, time.Hour)
		if err := p.Update(2, p.meters, p.warden, garages); err != nil {
			t.Fatal(err)
		}
		p.Pass(meterNotice)
		p.expect("++p")
		if _, err := banyan.Call(p.On(2), garages.Of("a"), insertCoins{N: 1}); err != nil {
			t.Error(err)
		}
	})
}

func TestExcludedNodeServesWhenOthersDrain(t *testing.T) {
	runParking(t, []time.Duration{0, 0, time.Hour}, func(p *parking) {
		p.all(insertCoins{N: 1}, parkingMeter{Coins: 1})
		for node := range 2 {
			if err := p.Service(node).Cluster.Quiesce(p.On(node)); err != nil {
				t.Fatal(err)
			}
		}
		p.Pass(meterNotice)
		p.all(insertCoins{}, parkingMeter{Coins: 1})
	})
}

// A node that is cut off does not take its wrong clock for the cluster's.
func TestIsolatedWrongClock(t *testing.T) {
	needs.Time(t)
	runParking(t, []time.Duration{0, 0, time.Hour}, func(p *parking) {
		p.Sim.Isolate("n2@sim")
		p.Pass(150 * time.Second)
		if d := time.Until(p.clock(2).Now()); d.Abs() > wallclock.Tolerance || p.clock(2).Checked() {
			t.Errorf("the node's time is off by %v", d)
		}
		p.Sim.HealAll()
		p.Pass(20 * time.Second)
		p.expect("++x")
	})
}
