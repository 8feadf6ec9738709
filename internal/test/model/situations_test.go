// SPDX-License-Identifier: Apache-2.0

package model

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/task"
)

// These tests are no random programs. Each is a situation in which a comparable system had a fault, and names the
// report.

// scene is two connected nodes in virtual time.
type scene struct {
	*testing.T
	sim  *banyantest.Sim
	a, b *banyan.Node
}

func inScene(t *testing.T, f func(s scene)) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.NodeOptions(banyan.WithLogger(quiet)),
			banyantest.DistConfig(func(c *dist.Config) { c.Visible = true }))
		sim.Connect()
		f(scene{t, sim, sim.Node("a@sim"), sim.Node("b@sim")})
	})
}

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (s scene) ok(err error) {
	s.Helper()
	if err != nil {
		s.Error(err)
	}
}

// erlang/otp 8215
func TestDynamicChildDeclinesItsRestart(t *testing.T) {
	inScene(t, func(s scene) {
		ctx, sup, starts := outside(s.a), sure(supervisor.New("", supervisor.Dynamic).Start(s.a)), 0
		pid := sure(supervisor.StartChild(ctx, sup, supervisor.Worker("", func(context.Context, *banyan.Self) (*child, error) {
			starts++
			if starts > 1 {
				return nil, supervisor.ErrIgnore
			}
			return &child{}, nil
		}, supervisor.Transient)))
		s.ok(banyan.SendExit(ctx, pid, banyan.ErrKill))
		rest(time.Second)
		if n := sure(supervisor.Count(ctx, sup)); n.Specs != 0 || starts != 2 {
			s.Errorf("%+v after %d starts", n, starts)
		}
		s.ok(supervisor.Stop(ctx, sup, nil))
	})
}

// ergo-services/ergo 171, asynkron/protoactor-go 316, akkadotnet/akka.net 4376 and 6295
func TestWorkerOfAPoolEndsAgainAndAgain(t *testing.T) {
	inScene(t, func(s scene) {
		pool := route.Pool("again", newChild, 4, route.Intensity(100, time.Second))
		sure(supervisor.New("", supervisor.OneForOne, pool).Start(s.a))
		ctx, at := outside(s.a), banyan.At[*route.PoolServer]("again", "")
		via := route.New(s.a, route.Workers[*child]("again", ""))
		for _, why := range []error{banyan.ErrKill, errors.New("restart"), banyan.ErrShutdown, banyan.ErrKill} {
			before := sure(route.Explain(ctx, at)).Slots
			s.ok(banyan.SendExit(ctx, before[0].PID, why))
			rest(500 * time.Millisecond)
			for i, slot := range sure(route.Explain(ctx, at)).Slots {
				if slot.PID.IsZero() || (slot.PID != before[i].PID) != (i == 0) {
					s.Errorf("%v: slot %d had %v, and has %v", why, i, before[i].PID, slot.PID)
				}
			}
			for range 20 {
				sure(banyan.Call(ctx, via, ping{}))
			}
			rest(5 * time.Second)
		}
	})
}

type ping struct{}

func (ping) Call(*child, *banyan.Self) (int, error) { return 1, nil }

func init() { banyan.RegisterCall[ping]("model ping") }

// epgsql/pooler 12
func TestPoolIsRemovedAndMadeAgain(t *testing.T) {
	inScene(t, func(s scene) {
		rest(time.Second)
		before := s.a.Stats().Processes
		for _, why := range []error{banyan.ErrShutdown, nil, nil} {
			sure(banyan.Go(s.a, func(self *banyan.Self) error {
				_, err := route.Pool("anew", newChild, 2).Start(self, banyan.Linked())
				s.ok(err)
				return why
			}))
			rest(time.Minute)
		}
		if left := s.a.Stats().Processes - before; left != 0 {
			s.Errorf("%d processes are left", left)
		}
	})
}

// erlang/otp 7625, 2557 and 11360
func TestGroupsOfMembersThatAreGone(t *testing.T) {
	for name, end := range map[string]func(scene, *banyantest.Probe){
		"it watches its group and ends": func(_ scene, p *banyantest.Probe) { p.Exit(banyan.ErrShutdown) },
		"its node is killed":            func(s scene, _ *banyantest.Probe) { s.sim.Kill("b@sim") },
		"it leaves while the link breaks": func(s scene, p *banyantest.Probe) {
			s.sim.Reset("a@sim", "b@sim")
			s.ok(pg.Default.Leave(outside(s.b), "g", p.PID()))
			rest(time.Second)
			s.sim.Connect()
		},
	} {
		inScene(t, func(s scene) {
			sure(pg.Start(s.a, pg.Default))
			sure(pg.Start(s.b, pg.Default))
			p := banyantest.NewProbe(s, s.b)
			p.Do(func(self *banyan.Self) {
				_, _, err := pg.Default.Monitor(self, "g")
				s.ok(errors.Join(err, pg.Default.Join(self, "g", self.PID())))
			})
			rest(time.Second)
			before := sure(pg.Default.Groups(outside(s.a)))
			end(s, p)
			rest(calm)
			if after := sure(pg.Default.Groups(outside(s.a))); len(before) != 1 || len(after) != 0 {
				s.Errorf("%s: groups were %v, and are %v", name, before, after)
			}
			if len(s.a.Nodes()) > 0 {
				sure(pg.Default.Groups(outside(s.b))) // its scope lives
			}
		})
	}
}

// erlang/otp 6524
func TestNamesAfterALinkThatCameAndWent(t *testing.T) {
	inScene(t, func(s scene) {
		var all sync.WaitGroup
		for _, n := range []*banyan.Node{s.a, s.b} {
			sure(global.Start(n))
			pid := banyantest.NewProbe(s, n).PID()
			all.Go(func() {
				for i := range 30 {
					_ = global.Register(outside(n), fmt.Sprint(pid, i), pid) // it may time out
					rest(5 * time.Millisecond)
				}
				rest(calm)
				s.ok(global.Register(outside(n), n.Name(), pid))
			})
		}
		s.sim.Delay("a@sim", "b@sim", time.Millisecond, time.Millisecond)
		for i := range 10 {
			rest(time.Duration(i) * time.Millisecond)
			s.sim.Reset("a@sim", "b@sim")
			_ = s.a.Connect(outside(s.a), "b@sim")
		}
		rest(time.Minute)
		s.sim.Connect()
		all.Wait()
		sure(global.Whereis(outside(s.a), s.b.Name()))
	})
}

// erlang/otp 4099
func TestSizeAfterACounterWasRefused(t *testing.T) {
	inScene(t, func(s scene) {
		table := sure(ets.NewSet[int, int](s.a, "", ets.Cap(1)))
		sure(ets.Add(table, 1, 1))
		if _, err := ets.Add(table, 2, 1); !errors.Is(err, ets.ErrFull) || table.Len() != 1 {
			s.Error(err, table.Len())
		}
	})
}

// elixir-lang/elixir 5554 and 6388
func TestStreamWithoutATimeLimitLeavesNoMessage(t *testing.T) {
	inScene(t, func(s scene) {
		rest(time.Second)
		p := banyantest.NewProbe(s, s.a)
		slow := func(_ context.Context, i int) (int, error) { rest(time.Second); return i, nil }
		p.Do(func(self *banyan.Self) {
			for _, err := range task.Stream(self, self, slices.Values([]int{1, 2}), slow, task.Timeout(math.MaxInt64)) {
				s.ok(err)
			}
		})
		p.ExpectNothing(time.Minute)
	})
}
