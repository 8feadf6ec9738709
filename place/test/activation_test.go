// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// A move waits for the running turn and its nested call, also if the process traps exits. Then Terminate runs, and may
// call, too. Queued casts are handled on the new node, in order.
func TestMoveStopsBetweenTurns(t *testing.T) {
	needs.Time(t)
	modes := map[string]place.Option{"Transactional": place.Transactional(), "Saved": place.Saved(),
		"SavedEvery": place.SavedEvery(time.Hour), "SavedOnMove": place.SavedOnMove()}
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for name, mode := range modes {
			p := declare(mode)
			payees := place.Entities("payee", newPurse, place.Transactional(), place.Shards(1))
			withShop(t, 3, func(s *shop) {
				pay := func(cents int) script {
					return func(p *purse, self *banyan.Self) error {
						p.Cents -= cents
						_, err := banyan.Call(self, payees.Of("bob"), do(func(p *purse, _ *banyan.Self) error {
							pass(time.Second)
							p.Cents += cents
							return nil
						}))
						return err
					}
				}
				from := s.must(p.dest, do(func(p *purse, self *banyan.Self) error {
					self.TrapExits(true)
					p.Cents, p.onTerminate = 100, pay(1)
					return nil
				})).Node
				transfer := s.begin(p.dest, do(pay(10)))
				lines := []string{"1", "2", "3"}
				for _, line := range lines {
					if err := banyan.Cast(s.ctx("n0@sim"), p.dest, logLine(line)); err != nil {
						t.Fatal(err)
					}
				}
				if err := errors.Join(p.moveAway(s, from), (<-transfer).err); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				want := 89
				if name == "Saved" { // it does not store what Terminate changes
					want = 90
				}
				got, payee := s.must(p.dest, peek), s.must(payees.Of("bob"), peek)
				if got.Node == from || got.Cents != want || payee.Cents != 11 || !slices.Equal(got.Log, lines) {
					t.Errorf("%s: payer %+v, payee %+v; want %d and 11 cents", name, got, payee, want)
				}
			}, p.Placed, payees)
		}
	})
}

func TestTurnCutShortIsNotSaved(t *testing.T) {
	needs.Time(t)
	cuts := map[string]script{
		"panic":  func(*purse, *banyan.Self) error { panic("injected") },
		"waits":  func(_ *purse, self *banyan.Self) error { <-self.Done(); return nil },
		"stalls": func(*purse, *banyan.Self) error { pass(15 * time.Second); return nil },
	}
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for name, cut := range cuts {
			for _, lazy := range []bool{false, true} {
				p := declare(map[bool]place.Option{false: place.Transactional(), true: place.SavedOnMove()}[lazy])
				withShop(t, 3, func(s *shop) {
					if err := p.moveAway(s, s.must(p.dest, addCents(100)).Node); err != nil {
						t.Fatal(err)
					}
					from := s.must(p.dest, peek).Node
					half := s.begin(p.dest, do(func(p *purse, self *banyan.Self) error {
						if self.Node().Name() != from {
							return errDeclined // it has been resent
						}
						p.Cents -= 10
						pass(time.Second)
						return cut(p, self)
					}))
					err := p.moveAway(s, from)
					if wantLoss := lazy && name != "panic"; errors.Is(err, place.ErrNotSaved) != wantLoss || !wantLoss && err != nil {
						t.Errorf("%s, lazy %v: Move returned %v", name, lazy, err)
					}
					if r := <-half; r.err == nil && !lazy {
						t.Errorf("%s: the turn was acknowledged", name)
					}
					pass(20 * time.Second)
					if got := s.must(p.dest, peek); got.Cents != 100 {
						t.Errorf("%s, lazy %v: %d cents, want 100", name, lazy, got.Cents)
					}
				}, p.Placed)
			}
		}
	})
}

// The first drain times out before the save is given up.
func TestLossOfUndoneDrainDoesNotFailTheNext(t *testing.T) {
	store := newCabinet()
	purses := place.Entities("purse", newPurse, place.SavedOnMove(store), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		from := s.must(purses.Of("a"), addCents(5)).Node
		store.onSave(func(string, place.State) error { return errors.New("disk full") })
		ctx, cancel := context.WithTimeout(s.ctx(string(from)), time.Second)
		defer cancel()
		if err := s.node(string(from)).Cluster.Quiesce(ctx); err == nil {
			t.Fatal("the drain has not waited for the save")
		}
		pass(time.Minute)
		store.onSave(nil)
		must(t, s.node(string(from)).Cluster.Undrain(s.ctx(string(from))))
		pass(time.Second)
		must(t, s.drain(from))
	}, purses)
}

func TestLastSaveIsRetriedAndLossIsReported(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for _, drain := range []bool{false, true} {
			for outage, wantCents := range map[time.Duration]int{3 * time.Second: 5, time.Hour: 0} {
				store := newCabinet()
				p := declare(place.SavedOnMove(store))
				withShop(t, 3, func(s *shop) {
					from, until := s.must(p.dest, addCents(5)).Node, time.Now().Add(outage)
					store.onSave(func(string, place.State) error {
						if time.Now().Before(until) {
							return errors.New("disk full")
						}
						return nil
					})
					var err error
					if drain {
						err = s.drain(from)
					} else {
						err = p.moveAway(s, from)
					}
					if lost := wantCents == 0; lost != errors.Is(err, place.ErrNotSaved) || lost != (err != nil) ||
						lost && !strings.Contains(err.Error(), "disk full") {
						t.Errorf("drain %v, outage of %v: %v", drain, outage, err)
					}
					store.onSave(nil)
					if got := s.must(p.dest, peek); got.Cents != wantCents || got.Node == from {
						t.Errorf("drain %v, outage of %v: %+v, want %d cents on another node", drain, outage, got, wantCents)
					}
				}, p.Placed)
			}
		}
	})
}

func (s *shop) drain(node banyan.Atom) error {
	ctx, cancel := context.WithTimeout(s.ctx(string(node)), time.Minute)
	defer cancel()
	return s.node(string(node)).Cluster.Drain(ctx)
}

// A turn of a leaving shard calls a sleeping entity of the same shard, which calls a third.
func TestLeavingShardServesNestedCalls(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		var chain func(depth int) scripted
		chain = func(depth int) scripted {
			return do(func(p *purse, self *banyan.Self) (err error) {
				pass(200 * time.Millisecond)
				p.Cents++
				if depth < 2 {
					_, err = banyan.Call(self, purses.Of(strconv.Itoa(depth+1)), chain(depth+1))
				}
				return err
			})
		}
		from := s.must(purses.Of("0"), peek).Node
		call := s.begin(purses.Of("0"), chain(0))
		if err := errors.Join(s.drain(from), (<-call).err); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			if got := s.must(purses.Of(strconv.Itoa(i)), peek); got.Cents != 1 {
				t.Errorf("entity %d has %d cents, want 1", i, got.Cents)
			}
		}
	}, purses)
}

func TestCrashingMessageIsNotResentForever(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		p := declare(place.Transactional())
		withShop(t, 3, func(s *shop) {
			var runs atomic.Int64
			m := do(func(*purse, *banyan.Self) error { runs.Add(1); panic("injected") })
			m.Repeats = true
			_, err := s.try(p.dest, m)
			if !errors.Is(err, banyan.ErrDied) || !strings.Contains(err.Error(), "injected") || runs.Load() > 3 {
				t.Errorf("the handler ran %d times, and the call returned %v", runs.Load(), err)
			}
		}, p.Placed)
	})
}

func TestCallerGetsStartError(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", func(ctx context.Context, self *banyan.Self) (*purse, error) {
		switch place.Key(self) {
		case "fails":
			return nil, errDeclined
		case "panics":
			panic("injected")
		case "hangs":
			<-ctx.Done()
		}
		return newPurse(ctx, self)
	}, place.Transactional(), place.Shards(1), place.StartTimeout(2*time.Second))
	withShop(t, 3, func(s *shop) {
		for key, cause := range map[string]string{"fails": "declined", "panics": "injected", "hangs": "StartTimeout"} {
			for _, node := range three {
				_, err := banyan.Call(s.ctx(node), purses.Of(key), peek)
				if !errors.Is(err, banyan.ErrNotDelivered) || errors.Is(err, banyan.ErrNoProcess) || !strings.Contains(err.Error(), cause) {
					t.Errorf("%s, called from %s: %v; want the cause %q", key, node, err, cause)
				}
			}
		}
	}, purses)
}

func TestWakingWritesNothing(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", func(context.Context, *banyan.Self) (*purse, error) {
		return &purse{Cents: 100}, nil
	}, place.Transactional(), place.Shards(3), place.Idle(time.Second))
	withShop(t, 3, func(s *shop) {
		s.must(purses.Of("stored"), addCents(1))
		before := s.storedRows()
		for i := range 20 {
			s.must(purses.Of(strconv.Itoa(i)), addCents(0))
			s.must(purses.Of("stored"), peek)
			pass(3 * time.Second)
		}
		if after := s.storedRows(); !slices.Equal(after, before) {
			t.Errorf("rows changed from %q to %q", before, after)
		}
	}, purses)
}

func TestKindsNeverShareState(t *testing.T) {
	needs.Time(t)
	for _, stores := range [][]place.Store{nil, {newCabinet()}} {
		opts := []place.Option{place.Transactional(stores...), place.Shards(1), place.Idle(time.Second)}
		orders, drafts := place.Entities("order", newPurse, opts...), place.Entities("order:draft", newPurse, opts...)
		single := place.Singleton("order:draft:7", newPurse, place.Transactional(stores...))
		withShop(t, 3, func(s *shop) {
			all := []banyan.Dest[*purse]{orders.Of("draft:7"), drafts.Of("7"), single}
			for i, to := range all {
				s.must(to, addCents(i+1))
			}
			s.redeclare(orders, drafts, single)
			for i, to := range all {
				if got := s.must(to, peek).Cents; got != i+1 {
					t.Errorf("process %d has %d cents, want %d", i, got, i+1)
				}
			}
		}, orders, drafts, single)
	}
}

func TestEntityTokensRiseAcrossDatabases(t *testing.T) {
	needs.Time(t)
	var backup strings.Builder
	var last uint64
	for round := range 4 {
		purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
		var from []byte // rounds 1 and 2 restore the same backup; round 3 begins empty
		if round == 1 || round == 2 {
			from = []byte(backup.String())
		}
		launch{names: three, at: bubbleStart.Add(time.Duration(round) * time.Hour), backup: from}.run(t, func(s *shop) {
			if round == 0 {
				if err := s.node("n0@sim").DB.Backup(s.ctx("n0@sim"), &backup); err != nil {
					t.Fatal(err)
				}
			}
			for range 3 {
				got := s.must(purses.Of("ann"), addCents(1))
				if got.Token <= last {
					t.Errorf("round %d: token %d after %d", round, got.Token, last)
				}
				last = got.Token
				if err := purses.Move(s.ctx("n0@sim"), 0, other(got.Node)); err != nil {
					t.Fatal(err)
				}
			}
		}, purses)
	}
}
