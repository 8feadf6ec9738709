// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/statem"
)

// These tests are modeled on public bug reports about handovers, idle stops and singletons.

// hotel runs guests on demand, and counts what they do.
type hotel struct {
	*world
	guests *roster.Roster[*guest, struct{}]

	// These run in each constructor and each Terminate. They may be nil.
	arrive func(self *banyan.Self, key string) error
	depart func(self *banyan.Self, key string, reason error)

	starts, stops, notes atomic.Int64
}

type guest struct {
	Notes int
	h     *hotel `place:"-"`
	key   string `place:"-"`
}

func withHotel(t *testing.T, idle time.Duration, f func(h *hotel)) {
	simulate(t, 1, nil, func(w *world) {
		h := &hotel{world: w}
		h.guests = roster.OnDemand("guests", h.newGuest, idle)
		f(h)
	})
}

func (h *hotel) newGuest(_ context.Context, self *banyan.Self, key string) (*guest, error) {
	if h.arrive != nil {
		if err := h.arrive(self, key); err != nil {
			return nil, err
		}
	}
	h.starts.Add(1)
	return &guest{h: h, key: key}, nil
}

func (g *guest) Terminate(self *banyan.Self, reason error) {
	if g.h.depart != nil {
		g.h.depart(self, g.key, reason)
	}
	g.h.stops.Add(1)
}

func (h *hotel) open(names ...string) {
	for _, name := range names {
		h.run(name, h.guests.Spec())
	}
}

// replace moves all keys from one node to a new one.
func (h *hotel) replace(old, name string) {
	m := h.joinWithoutRoster(name)
	pass(2 * time.Second)
	h.startRoster(m, h.guests.Spec())
	h.check(h.leave(old))
}

// tell sends a note to each of the keys k0, k1 and so on.
func (h *hotel) tell(node string, count int, m note) {
	h.t.Helper()
	for i := range count {
		h.check(banyan.Cast(h.on(node), h.guests.Of(fmt.Sprint("k", i)), m))
	}
}

// expectNotes checks the state of the keys of tell.
func (h *hotel) expectNotes(count, want int) {
	h.t.Helper()
	for i := range count {
		if got := ask(h.world, h.names()[0], h.guests.Of(fmt.Sprint("k", i)), countNotes{}); got != want {
			h.t.Errorf("k%d has %d notes, want %d", i, got, want)
		}
	}
}

func (h *hotel) expectEmpty(notes int64) {
	h.t.Helper()
	if left := countKeys(h.world, h.guests); left > 0 || h.starts.Load() != h.stops.Load() || h.notes.Load() != notes {
		h.t.Errorf("got %d keys, %d starts, %d stops and %d of %d notes",
			left, h.starts.Load(), h.stops.Load(), h.notes.Load(), notes)
	}
}

func (w *world) expectNoLoss() {
	w.t.Helper()
	if w.hasWarning("lost") || w.hasWarning("process") {
		w.t.Errorf("the log has %q", w.warnings())
	}
}

// note takes some time, and is counted. The guest then sends itself the next, Again times.
type note struct {
	For   time.Duration
	Again int
	ByKey bool // otherwise by its Ref
}

func (m note) Cast(g *guest, self *banyan.Self) error {
	pass(m.For)
	g.Notes++
	g.h.notes.Add(1)
	if m.Again == 0 {
		return nil
	}
	m.Again--
	if m.ByKey {
		return banyan.Cast(self, g.h.guests.Of(g.key), m)
	}
	return banyan.Cast(self, banyan.Me[*guest](self), m)
}

type countNotes struct{}

func (countNotes) Call(g *guest, _ *banyan.Self) (int, error) { return g.Notes, nil }

// Info ignores plain messages.
func (*guest) Info(*banyan.Self, any) error { return nil }

func init() {
	banyan.RegisterCast[closeGate]("%close_gate")
	banyan.RegisterCast[note]("%note")
	banyan.RegisterCall[countNotes]("%count_notes")
	banyan.RegisterCast[parcel]("%parcel")
	banyan.RegisterCall[awaitOpen]("%await_open")
	banyan.RegisterCall[setGate]("%set_gate")
	banyan.RegisterCall[viewGate]("%view_gate")
}

// gate is a state machine that postpones parcels while it is closed.
type gate struct {
	statem.Machine[string]
	Passed []int
}

func newGate(context.Context, *banyan.Self, string) (*gate, error) {
	return &gate{Machine: statem.In("closed")}, nil
}

func (g *gate) Enter(*banyan.Self, string) error {
	if g.State() == "ajar" {
		statem.StateTimeout(g, time.Minute, closeGate{})
	}
	return nil
}

type (
	parcel    struct{ Number int }
	awaitOpen struct{}
	setGate   struct {
		State string
		For   time.Duration // 0: for ever
	}
	closeGate struct{}
	oilGate   struct{} // it is not registered
	viewGate  struct{}
)

func (m parcel) Cast(g *gate, _ *banyan.Self) error {
	if g.State() == "closed" {
		return g.Postpone()
	}
	g.Passed = append(g.Passed, m.Number)
	return nil
}

func (awaitOpen) Call(g *gate, _ *banyan.Self) (bool, error) {
	if g.State() == "closed" {
		return false, g.Postpone()
	}
	return true, nil
}

func (m setGate) Call(g *gate, _ *banyan.Self) (bool, error) {
	g.Next(m.State)
	if m.For > 0 {
		statem.StateTimeout(g, m.For, closeGate{})
	}
	return true, nil
}

func (closeGate) Cast(g *gate, _ *banyan.Self) error {
	g.Next("closed")
	return nil
}

func (oilGate) Cast(*gate, *banyan.Self) error {
	pass(400 * time.Millisecond)
	return nil
}

func (viewGate) Call(g *gate, _ *banyan.Self) (string, error) {
	return fmt.Sprint(g.State(), " ", g.Passed), nil
}

func (w *world) expectGate(to banyan.Dest[*gate], want string) {
	w.t.Helper()
	if got := ask(w, w.names()[0], to, viewGate{}); got != want {
		w.t.Errorf("the gate has %q, want %q", got, want)
	}
}

// A state machine moves twice while it has postponed casts. A message that cannot move may be queued as well.
// https://github.com/akkadotnet/akka.net/issues/7090
func TestReportedPostponedCastsMove(t *testing.T) {
	for _, busy := range []bool{false, true} {
		t.Run(fmt.Sprint("busy=", busy), func(t *testing.T) {
			simulate(t, 1, nil, func(w *world) {
				gates := roster.OnDemand("gates", newGate, time.Hour)
				w.run("a@sim", gates.Spec())
				for i, next := range []string{"b@sim", "c@sim"} {
					old := w.names()[0]
					w.check(banyan.Cast(w.on(old), gates.Of("k"), parcel{2 * i}))
					for j := 0; busy && j < 10; j++ {
						w.check(banyan.Cast(w.on(old), gates.Of("k"), oilGate{}))
					}
					w.check(banyan.Cast(w.on(old), gates.Of("k"), parcel{2*i + 1}))
					w.run(next, gates.Spec())
					w.check(w.leave(old))
				}
				ask(w, "c@sim", gates.Of("k"), setGate{State: "open"})
				w.expectGate(gates.Of("k"), "open [0 1 2 3]")
				w.expectNoLoss()
			})
		})
	}
}

// A state machine moves while it has postponed a call.
// https://github.com/dotnet/orleans/issues/7692
func TestReportedPostponedCallMoves(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		gates := roster.OnDemand("gates", newGate, time.Hour)
		w.run("a@sim", gates.Spec())
		w.run("b@sim", gates.Spec())
		var callers sync.WaitGroup
		ctx := w.on("b@sim")
		for i := range 6 {
			callers.Go(func() {
				if _, err := banyan.Call(ctx, gates.Of(fmt.Sprint(i)), awaitOpen{}, banyan.Timeout(time.Minute)); err != nil {
					t.Error(err)
				}
			})
		}
		pass(time.Second)
		w.check(w.leave("a@sim"))
		for i := range 6 {
			ask(w, "b@sim", gates.Of(fmt.Sprint(i)), setGate{State: "open"})
		}
		callers.Wait()
	})
}

// A state machine has postponed a cast, and gets no message for its idle time.
// https://github.com/asynkron/protoactor-go/issues/66
func TestReportedPostponedCastOutlastsIdleTime(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		gates := roster.OnDemand("gates", newGate, time.Second)
		w.run("a@sim", gates.Spec())
		w.check(banyan.Cast(w.on("a@sim"), gates.Of("k"), parcel{1}))
		pass(10 * time.Second)
		ask(w, "a@sim", gates.Of("k"), setGate{State: "open"})
		w.expectGate(gates.Of("k"), "open [1]")
		pass(10 * time.Second)
		if countKeys(w, gates) > 0 {
			t.Error("the key has not stopped")
		}
	})
}

// A state machine sets its timeout in Enter, and moves while that runs.
// https://github.com/akka/akka-core/issues/19688
func TestReportedTimeoutOfEnterMoves(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		gates := roster.OnDemand("gates", newGate, time.Hour)
		w.run("a@sim", gates.Spec())
		ask(w, "a@sim", gates.Of("k"), setGate{State: "ajar"})
		w.run("b@sim", gates.Spec())
		w.check(w.leave("a@sim"))
		w.expectGate(gates.Of("k"), "ajar []")
		pass(2 * time.Minute)
		w.expectGate(gates.Of("k"), "closed []")
	})
}

// A constructor casts to its own key.
// https://github.com/dotnet/orleans/issues/8349
func TestReportedConstructorCastsToItsKey(t *testing.T) {
	withHotel(t, time.Hour, func(h *hotel) {
		h.arrive = func(self *banyan.Self, key string) error { return banyan.Cast(self, h.guests.Of(key), note{}) }
		h.open("a@sim")
		h.expectNotes(4, 1)
		h.replace("a@sim", "b@sim")
		h.expectNotes(4, 2)
		h.expectNoLoss()
	})
}

// Each constructor reports to a key that starts on demand, and that moves together with the others.
// https://github.com/dotnet/orleans/issues/5331
func TestReportedConstructorsCastToMovingKey(t *testing.T) {
	withHotel(t, time.Hour, func(h *hotel) {
		h.arrive = func(self *banyan.Self, key string) error {
			if key == "desk" {
				return nil
			}
			return banyan.Cast(self, h.guests.Of("desk"), note{})
		}
		h.open("a@sim")
		h.tell("a@sim", 20, note{})
		h.replace("a@sim", "b@sim")
		h.expectNotes(20, 1)
		if got := ask(h.world, "b@sim", h.guests.Of("desk"), countNotes{}); got != 40 {
			t.Errorf("got %d reports, want 40", got)
		}
		h.expectNoLoss()
	})
}

// A process works through a job by casts to itself, and moves meanwhile. It may also get plain messages.
// https://github.com/dotnet/orleans/issues/2574
func TestReportedCastsToItselfMove(t *testing.T) {
	for _, byKey := range []bool{false, true} {
		for _, plain := range []bool{false, true} {
			t.Run(fmt.Sprint("byKey=", byKey, "/plain=", plain), func(t *testing.T) {
				withHotel(t, time.Hour, func(h *hotel) {
					h.arrive = func(self *banyan.Self, _ string) error {
						self.Go(func(ctx context.Context) error {
							for plain && ctx.Err() == nil {
								_ = banyan.Send(ctx, self.PID(), "data") // it may have exited
								pass(30 * time.Millisecond)
							}
							return nil
						})
						return nil
					}
					h.open("a@sim")
					h.tell("a@sim", 2, note{For: 100 * time.Millisecond, Again: 49, ByKey: byKey})
					h.replace("a@sim", "b@sim")
					pass(10 * time.Second)
					h.expectNotes(2, 50)
					h.expectNoLoss()
					h.stop("b@sim", stops["supervisor"])
					pass(time.Second)
				})
			})
		}
	}
}

// Terminate casts to its own key in a move, so that the successor continues the work.
// https://github.com/dotnet/orleans/issues/1715
func TestReportedTerminateCastsToItsKey(t *testing.T) {
	withHotel(t, time.Hour, func(h *hotel) {
		h.depart = func(self *banyan.Self, key string, reason error) {
			if errors.Is(reason, roster.ErrMoved) {
				if err := banyan.Cast(self, h.guests.Of(key), note{}); err != nil {
					t.Error(err)
				}
			}
		}
		h.open("a@sim")
		h.tell("a@sim", 10, note{})
		h.replace("a@sim", "b@sim")
		h.expectNotes(10, 2)
		h.expectNoLoss()
	})
}

// Keys become idle in the same instant as the key to which their Terminate reports.
// https://github.com/dotnet/orleans/issues/378 and https://github.com/dotnet/orleans/issues/5736
func TestReportedTerminateUsesIdleKey(t *testing.T) {
	withHotel(t, time.Second, func(h *hotel) {
		h.depart = func(self *banyan.Self, key string, _ error) {
			if key == "k0" {
				pass(100 * time.Millisecond)
				return
			}
			err := banyan.Cast(self, h.guests.Of("k0"), note{})
			if err == nil {
				_, err = banyan.Call(self, h.guests.Of("k0"), countNotes{})
			}
			if err != nil {
				t.Error(err)
			}
		}
		h.open(three...)
		h.tell("a@sim", 10, note{})
		h.tell("a@sim", 10, note{})
		pass(10 * time.Second)
		h.expectEmpty(29)
		h.expectNoLoss()
	})
}

// All nodes stop at once, with backlogs, and each Terminate casts to a key that is not running.
// https://github.com/dotnet/orleans/issues/4113 and https://github.com/akka/akka-core/issues/30362
func TestReportedAllNodesStopAtOnce(t *testing.T) {
	for name, how := range stops {
		for _, drains := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/drains=", drains), func(t *testing.T) {
				withHotel(t, time.Hour, func(h *hotel) {
					var accepted atomic.Int64
					h.depart = func(self *banyan.Self, key string, _ error) {
						if key != "desk" && banyan.Cast(self, h.guests.Of("desk"), note{}) == nil {
							accepted.Add(1)
						}
					}
					h.open(three...)
					for range 10 {
						h.tell("a@sim", 12, note{For: 100 * time.Millisecond})
					}
					pass(20 * time.Millisecond)
					var stopping sync.WaitGroup
					for _, m := range h.nodes {
						stopping.Go(func() {
							if drains {
								if err := m.members.Drain(banyan.Within(m.ctx, 20*time.Second)); err != nil {
									t.Error(err)
								}
							}
							if err := how(m); err != nil {
								t.Error(err)
							}
						})
					}
					stopping.Wait()
					if want := 120 + accepted.Load(); h.notes.Load() != want || h.starts.Load() != h.stops.Load() {
						t.Errorf("got %d of %d notes, %d starts and %d stops", h.notes.Load(), want, h.starts.Load(), h.stops.Load())
					}
					if h.hasWarning("casts lost") || h.hasWarning("in time") {
						t.Error(h.warnings())
					}
				})
			})
		}
	}
}

// The successor drains at each step of taking over, so that the keys move again: to a third node, or back.
// https://github.com/bitwalker/swarm/issues/149 and https://github.com/akka/akka-core/issues/30120
func TestReportedKeyMovesTwiceAtOnce(t *testing.T) {
	const ms = time.Millisecond
	for _, lag := range []time.Duration{30 * ms, 1200 * ms} {
		for _, third := range []bool{false, true} {
			t.Run(fmt.Sprint(lag, "/third=", third), func(t *testing.T) {
				withHotel(t, time.Hour, func(h *hotel) {
					h.arrive = func(self *banyan.Self, _ string) error {
						if self.Node().Name() == "b@sim" {
							pass(1500 * ms)
						}
						return nil
					}
					h.open("a@sim")
					b, c := h.joinWithoutRoster("b@sim"), h.joinWithoutRoster("c@sim")
					pass(2 * time.Second)
					for range 40 {
						h.tell("a@sim", 8, note{For: 50 * ms})
					}
					h.startRoster(b, h.guests.Spec())
					pass(lag)
					if third {
						h.startRoster(c, h.guests.Spec())
					}
					h.check(h.leave("b@sim"))
					pass(3 * time.Second)
					h.expectNotes(8, 40)
					h.expectNoLoss()
				})
			})
		}
	}
}

// The node of a singleton leaves, and all but one of the others follow within the handover.
// https://github.com/akka/akka-core/pull/27488 and https://github.com/akka/akka-core/issues/31083
func TestReportedSingletonOutlivesSeveralLeavingNodes(t *testing.T) {
	names := []string{"a@sim", "b@sim", "c@sim", "d@sim"}
	const lag = 110 * time.Millisecond
	for _, survivor := range names[1:] {
		t.Run(survivor, func(t *testing.T) {
			withHotel(t, time.Hour, func(h *hotel) {
				h.depart = func(*banyan.Self, string, error) { pass(100 * time.Millisecond) }
				single := roster.Singleton("single", func(ctx context.Context, self *banyan.Self) (*guest, error) {
					if h.starts.Load() != h.stops.Load() {
						t.Error("the singleton runs twice")
					}
					return h.newGuest(ctx, self, "")
				})
				for _, name := range names {
					h.run(name, single.Spec())
				}
				for range 20 {
					h.check(banyan.Cast(h.on(survivor), single, note{For: 20 * time.Millisecond}))
				}
				var leaving sync.WaitGroup
				for _, name := range slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == survivor }) {
					leaving.Go(func() {
						if err := stops["node"](h.nodes[name]); err != nil {
							t.Error(err)
						}
					})
					pass(lag)
				}
				leaving.Wait()
				if got := ask(h.world, survivor, single, countNotes{}); got != 20 {
					t.Errorf("got %d notes, want 20", got)
				}
			})
		})
	}
}

// The callers that have started a key give up before its constructor returns.
// https://github.com/Tochemey/goakt/issues/1350
func TestReportedCallersGiveUpDuringStart(t *testing.T) {
	withHotel(t, time.Second, func(h *hotel) {
		h.arrive = func(*banyan.Self, string) error {
			pass(3 * time.Second)
			return nil
		}
		h.open(three...)
		for _, name := range three {
			if _, err := banyan.Call(h.on(name), h.guests.Of("k0"), countNotes{}, banyan.Timeout(700*time.Millisecond)); err == nil {
				t.Error("a call has succeeded before the start")
			}
		}
		h.tell("a@sim", 1, note{})
		pass(5 * time.Second)
		h.expectEmpty(1)
		if h.starts.Load() != 1 {
			t.Errorf("got %d starts, want 1", h.starts.Load())
		}
	})
}

// A key gets messages only through its Ref, and then has a backlog that takes longer than its idle time.
// https://github.com/akkadotnet/akka.net/issues/7395
func TestReportedBusyKeyIsNotIdle(t *testing.T) {
	withHotel(t, time.Second, func(h *hotel) {
		h.open("a@sim")
		ref, err := h.guests.Of("k0").Resolve(h.on("a@sim"))
		h.check(err)
		for range 10 {
			pass(700 * time.Millisecond)
			h.check(banyan.Cast(h.on("a@sim"), ref, note{}))
		}
		for range 4 {
			h.tell("a@sim", 1, note{For: time.Second})
		}
		h.expectNotes(1, 14)
	})
}

// Terminate of an idle key hangs, while casts arrive and the node drains.
// https://github.com/akka/akka-core/issues/29964 and https://github.com/dotnet/orleans/issues/10045
func TestReportedIdleStopHangs(t *testing.T) {
	withHotel(t, time.Second, func(h *hotel) {
		h.depart = func(self *banyan.Self, _ string, _ error) {
			if self.Node().Name() == "a@sim" {
				pass(20 * time.Second)
			}
		}
		h.open("a@sim")
		h.tell("a@sim", 4, note{})
		pass(1500 * time.Millisecond)
		h.tell("a@sim", 4, note{})
		h.replace("a@sim", "b@sim")
		pass(30 * time.Second)
		h.expectEmpty(8)
	})
}

// Keys become idle at each step of a drain, and a cast follows.
// https://github.com/akka/akka-core/issues/27647 and https://github.com/akkadotnet/akka.net/issues/8501
func TestReportedKeysBecomeIdleDuringDrain(t *testing.T) {
	withHotel(t, time.Second, func(h *hotel) {
		h.depart = func(*banyan.Self, string, error) { pass(20 * time.Millisecond) }
		h.open(three...)
		var senders sync.WaitGroup
		ctx := h.on("b@sim")
		for i := range 40 {
			senders.Go(func() {
				for _, pause := range []int{5 * i, 1000 + i%10*8} {
					pass(time.Duration(pause) * time.Millisecond)
					if err := banyan.Cast(ctx, h.guests.Of(fmt.Sprint(i)), note{}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		pass(1100 * time.Millisecond)
		h.check(h.leave("a@sim"))
		senders.Wait()
		pass(5 * time.Second)
		h.expectEmpty(80)
		h.expectNoLoss()
	})
}

// Many keys start at once, and become idle at once.
// https://github.com/akkadotnet/akka.net/issues/5190
func TestReportedManyKeysStartAndStopAtOnce(t *testing.T) {
	const count = 1500 // more than a node starts at once
	withHotel(t, 10*time.Second, func(h *hotel) {
		h.open("a@sim")
		var senders sync.WaitGroup
		ctx := h.on("a@sim")
		var failures atomic.Int64
		for i := range count {
			senders.Go(func() {
				if err := banyan.Cast(ctx, h.guests.Of(fmt.Sprint(i)), note{}); err != nil && failures.Add(1) == 1 {
					t.Error(err)
				}
			})
		}
		senders.Wait()
		pass(12 * time.Second)
		h.expectEmpty(count)
		h.expectNoLoss()
	})
}

// A state machine moves while its state timeout runs.
// https://github.com/akka/akka-core/issues/19688
func TestReportedStateTimeoutMoves(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		gates := roster.OnDemand("gates", newGate, time.Hour)
		w.run("a@sim", gates.Spec())
		ask(w, "a@sim", gates.Of("k"), setGate{"open", time.Minute})
		w.run("b@sim", gates.Spec())
		w.check(w.leave("a@sim"))
		pass(2 * time.Minute)
		w.expectGate(gates.Of("k"), "closed []")
	})
}

// The constructor sets a timeout for the first state. The machine moves after it has left that state.
// https://github.com/akka/akka-core/issues/19688
func TestReportedTimeoutOfFirstStateStaysCanceled(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		gates := roster.OnDemand("gates", func(context.Context, *banyan.Self, string) (*gate, error) {
			g := &gate{Machine: statem.In("new")}
			statem.StateTimeout(g, time.Minute, closeGate{})
			return g, nil
		}, time.Hour)
		w.run("a@sim", gates.Spec())
		ask(w, "a@sim", gates.Of("k"), setGate{State: "open"})
		w.run("b@sim", gates.Spec())
		w.check(w.leave("a@sim"))
		pass(2 * time.Minute)
		w.expectGate(gates.Of("k"), "open []")
	})
}

// A key is removed while its process casts to that key.
func TestReportedOwnKeyDuringRemoval(t *testing.T) {
	withHotel(t, time.Hour, func(h *hotel) {
		h.open("a@sim")
		h.tell("a@sim", 1, note{For: 100 * time.Millisecond, Again: 5, ByKey: true})
		h.check(h.guests.Remove(h.on("a@sim"), "k0"))
		pass(20 * time.Second)
		h.expectNoLoss()
	})
}
