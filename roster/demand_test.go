// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// onDemand starts nodes with a roster that takes the place of l.accounts.
func (l *ledger) onDemand(idle time.Duration, names ...string) *roster.Roster[*account, struct{}] {
	accounts := roster.OnDemand("accounts", func(ctx context.Context, self *banyan.Self, key string) (*account, error) {
		return l.newAccount(ctx, self, key, 0)
	}, idle)
	l.joinWith(accounts.Spec(), names...)
	pass(3 * time.Second)
	return accounts
}

func countKeys[S, A any](w *world, r *roster.Roster[S, A]) (count int) {
	w.t.Helper()
	for _, name := range w.names() {
		entries, err := r.List(w.on(name))
		w.check(err)
		count += len(entries)
	}
	return count
}

// Senders pause for about the idle time, so that their messages meet each step of a stop.
func TestMessagesRaceWithIdleStops(t *testing.T) {
	const idle = time.Second
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			latency := []time.Duration{0, 20 * time.Millisecond, 200 * time.Millisecond}[seed%3]
			withLedger(t, seed, latency, func(l *ledger) {
				l.begin = func(a *account, self *banyan.Self) error {
					a.cleanup = 30 * time.Millisecond
					a.read(self, 10*time.Millisecond)
					return nil
				}
				accounts := l.onDemand(idle, three...)
				var senders sync.WaitGroup
				for i := range 9 {
					r, node := rand.New(rand.NewPCG(seed, uint64(i))), three[i%3]
					key, m := fmt.Sprint("k", i/2), entry{Sender: fmt.Sprint("s", i)}
					senders.Go(func() {
						for range 15 {
							l.sendTo(accounts.Of(key), key, m, func(to banyan.Dest[*account], m entry) (err error) {
								if r.IntN(2) == 0 {
									return banyan.Cast(l.on(node), to, m)
								}
								_, err = banyan.Call(l.on(node), to, calledEntry{m})
								return err
							})
							pass(idle*time.Duration(1+i%2*r.IntN(3)) + time.Duration(r.Int64N(int64(3*latency+50*time.Millisecond))))
						}
					})
				}
				senders.Wait()
				pass(10 * idle)
				l.expectReasons(roster.ErrRemoved)
				if left := countKeys(l.world, accounts); left > 0 || len(l.reasons) < 10 {
					t.Errorf("%d keys are left after %d stops", left, len(l.reasons))
				}
			})
		})
	}
}

type tick struct{}

func (tick) Cast(*room, *banyan.Self) error { return nil }

// await is answered after a time.
type await struct{ For time.Duration }

func (m await) Call(_ *room, self *banyan.Self) (bool, error) {
	later := banyan.Defer[bool](self)
	self.Go(func(context.Context) error {
		pass(m.For)
		return later.Reply(true)
	})
	return false, nil
}

func init() {
	banyan.RegisterCall[await]("%await")
	banyan.RegisterCall[unanswered]("%unanswered")
	banyan.RegisterCast[tick]("%tick")
}

func TestKeyIsIdleOnlyAfterItsLastUse(t *testing.T) {
	const idle = 10 * time.Second
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", func(ctx context.Context, self *banyan.Self, key string) (*room, error) {
			banyan.CastEvery(self, 100*time.Millisecond, tick{})
			return newRoom(ctx, self, key)
		}, idle)
		w.run("a@sim", rooms.Spec())
		ctx := w.on("a@sim")
		secret := ask(w, "a@sim", rooms.Of("k"), look{}).Secret
		for _, use := range []struct {
			name string
			do   func() error
		}{
			{"a call", func() error { return nil }},
			{"a long turn", func() error {
				defer pass(3 * idle)
				return banyan.Cast(ctx, rooms.Of("k"), move{3 * idle})
			}},
			{"a reply just in time", func() error {
				_, err := banyan.Call(ctx, rooms.Of("k"), await{idle - time.Millisecond}, banyan.Timeout(time.Hour))
				return err
			}},
			{"a long poll", func() error {
				_, err := banyan.Call(ctx, rooms.Of("k"), await{3*idle - time.Millisecond}, banyan.Timeout(time.Hour))
				return err
			}},
		} {
			w.check(use.do())
			pass(idle - time.Second)
			if got := ask(w, "a@sim", rooms.Of("k"), look{}).Secret; got != secret {
				t.Fatalf("it has stopped too soon after %s", use.name)
			}
		}
		pass(idle + time.Second)
		if countKeys(w, rooms) != 0 || ask(w, "a@sim", rooms.Of("k"), look{}).Secret == secret {
			t.Error("its timer has kept it running")
		}
	})
}

func TestKeyThatCannotStartIsRemoved(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", func(context.Context, *banyan.Self, string) (*room, error) {
			return nil, errors.New("no such room")
		}, time.Minute)
		for _, name := range three {
			w.run(name, rooms.Spec())
		}
		_, err := banyan.Call(w.on("a@sim"), rooms.Of("typo"), look{})
		if err == nil || !strings.Contains(err.Error(), "no such room") {
			t.Errorf("got %v, want the error of the constructor", err)
		}
		pass(3 * time.Minute)
		if left := countKeys(w, rooms); left > 0 {
			t.Errorf("%d nodes still have the key", left)
		}
	})
}

func TestSingleton(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		var starts atomic.Int32
		lobby := roster.Singleton("lobby", func(ctx context.Context, self *banyan.Self) (*room, error) {
			starts.Add(1)
			return newRoom(ctx, self, "")
		})
		w.run("a@sim", lobby.Spec())
		if starts.Load() != 1 {
			t.Fatalf("got %d starts without a message, want 1", starts.Load())
		}
		w.check(banyan.Cast(w.on("a@sim"), lobby, move{}))
		for _, name := range []string{"b@sim", "c@sim", "d@sim"} {
			w.run(name, lobby.Spec())
		}
		w.check(w.leave("a@sim"))
		pass(time.Minute)
		if got := ask(w, "b@sim", lobby, look{}); got.Moves != 1 {
			t.Errorf("after joins and a drain it has %+v", got)
		}
		ref, err := lobby.Resolve(w.on("b@sim"))
		w.check(err)
		before := starts.Load()
		w.kill(string(ref.PID().Node))
		pass(10 * time.Second)
		if got := starts.Load() - before; got != 1 || ask(w, w.names()[0], lobby, look{}).Moves != 0 {
			t.Errorf("got %d starts after a kill, want 1 with a new state", got)
		}
	})
}

// The owner gets the removal and the next addition together.
func TestRemovalStartsABusyKeyAnew(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		w.run("a@sim", rooms.Spec())
		w.run("b@sim", rooms.Spec())
		ref, err := rooms.Of("k").Resolve(w.on("a@sim"))
		w.check(err)
		owner, other := "a@sim", "b@sim"
		if ref.PID().Node != "a@sim" {
			owner, other = other, owner
		}
		before := ask(w, other, rooms.Of("k"), look{})
		agent, _ := w.nodes[owner].node.Whereis("banyan_roster_rooms")
		w.check(banyan.Suspend(w.on(owner), agent))
		var both sync.WaitGroup
		both.Go(func() { w.check(rooms.Remove(w.on(other), "k")) })
		pass(100 * time.Millisecond)
		both.Go(func() { w.check(banyan.Cast(w.on(other), rooms.Of("k"), tick{})) })
		pass(100 * time.Millisecond)
		w.check(banyan.Resume(w.on(owner), agent))
		both.Wait()
		if ask(w, other, rooms.Of("k"), look{}).Secret == before.Secret {
			t.Error("the removed key has kept its state")
		}
	})
}

func TestOneFailedStartKeepsTheStateOfAKeyInUse(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		var failuresOnB atomic.Int32
		rooms := roster.OnDemand("rooms", func(ctx context.Context, self *banyan.Self, key string) (*room, error) {
			if self.Node().Name() == "b@sim" && failuresOnB.Add(-1) >= 0 {
				return nil, errors.New("connection refused")
			}
			return newRoom(ctx, self, key)
		}, time.Minute)
		w.run("a@sim", rooms.Spec())
		w.run("b@sim", rooms.Spec())
		key := ""
		for i := 0; key == ""; i++ { // one that belongs to b, and has fled from it
			failuresOnB.Store(3)
			ask(w, "a@sim", rooms.Of(fmt.Sprint(i)), look{})
			if failuresOnB.Load() <= 0 {
				key = fmt.Sprint(i)
			}
		}
		for range 4 {
			w.check(banyan.Cast(w.on("a@sim"), rooms.Of(key), move{}))
			pass(30 * time.Second)
		}
		failuresOnB.Store(1)
		w.check(w.leave("a@sim"))
		if got := ask(w, "b@sim", rooms.Of(key), look{}).Moves; got != 4 {
			t.Errorf("got %d moves, want 4", got)
		}
	})
}

func TestNodeStopUnderAppMovesAKeyWithALongPoll(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		first := w.joinWithoutRoster("a@sim")
		_, err := app.Start(first.ctx, first.node, supervisor.New("top", supervisor.OneForOne, rooms.Spec()))
		w.check(err)
		w.run("b@sim", rooms.Spec())
		var polls sync.WaitGroup
		for _, key := range []string{"k", "l", "m", "n", "o", "p"} {
			w.check(banyan.Cast(first.ctx, rooms.Of(key), move{}))
			polls.Go(func() { _, _ = banyan.Call(w.on("b@sim"), rooms.Of(key), unanswered{}, banyan.Timeout(time.Minute)) })
		}
		pass(time.Second)
		w.check(first.node.Stop(context.Background()))
		polls.Wait()
		for _, key := range []string{"k", "l", "m", "n", "o", "p"} {
			if got := ask(w, "b@sim", rooms.Of(key), look{}).Moves; got == 0 {
				t.Errorf("%s has lost its state", key)
			}
		}
	})
}

type unanswered struct{}

func (unanswered) Call(_ *room, self *banyan.Self) (bool, error) {
	banyan.Defer[bool](self)
	return false, nil
}
