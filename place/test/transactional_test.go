// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

var errDeclined = errors.New("declined")

func init() { banyan.RegisterError("declined", errDeclined) }

// holdSaves blocks the saves of a store until the returned function is called, and counts them.
func holdSaves(store *cabinet) (release func(), saves *atomic.Int64) {
	gate, saves := make(chan struct{}), new(atomic.Int64)
	store.onSave(func(string, place.State) error {
		saves.Add(1)
		<-gate
		return nil
	})
	return func() { close(gate) }, saves
}

// observer returns a plain process, and a cast to it that increments the counter.
func observer(s *shop) (banyan.Ref[*purse], scripted, *atomic.Int64) {
	ref, err := banyan.SpawnState(s.Sim.Node(s.names[0]), &purse{})
	if err != nil {
		s.t.Fatal(err)
	}
	count := new(atomic.Int64)
	return ref, do(func(*purse, *banyan.Self) error { count.Add(1); return nil }), count
}

// castTo casts to a plain process of any node.
func castTo(self *banyan.Self, to banyan.Ref[*purse], m scripted) error {
	ref, err := banyan.RefOf[*purse](self.Node(), to.PID())
	if err != nil {
		return err
	}
	return banyan.Cast(self, ref, m)
}

func TestErrorRollsBackTurn(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		p := declare(place.Transactional())
		withShop(t, 3, func(s *shop) {
			watcher, notify, notified := observer(s)
			failing := do(func(p *purse, self *banyan.Self) error {
				p.Cents, p.Tags["new"], p.Log = -1, 1, append(p.Log, "lost")
				delete(p.Tags, "old")
				if p.Owner != nil {
					p.Owner.Name, p.Log[0] = "changed", "changed"
				}
				_ = place.Remind(self, "r", time.Now(), addCents(100)) // only entities have reminders
				return errors.Join(place.Delete(self), castTo(self, watcher, notify), errDeclined)
			})
			for _, before := range []scripted{peek, do(func(p *purse, _ *banyan.Self) error {
				p.Cents = 5
				p.Tags["old"] = 2
				p.Log = []string{"kept"}
				p.Owner = &purseOwner{"ann", time.Unix(1e9, 0).UTC()}
				return nil
			})} {
				s.must(p.dest, before)
				want := s.must(p.dest, peek)
				for range 2 { // the second turn writes to the map that the rollback has restored
					if _, err := s.try(p.dest, failing); !errors.Is(err, errDeclined) {
						t.Fatalf("err = %v, want %v", err, errDeclined)
					}
				}
				pass(time.Second)
				if got := s.must(p.dest, peek); !reflect.DeepEqual(got, want) || notified.Load() != 0 {
					t.Errorf("after the rollback: %+v and %d casts, want %+v and none", got, notified.Load(), want)
				}
			}
		}, p.Placed)
	})
}

// sealedPurse has a Restore that adds to the state, so it cannot undo a turn.
type sealedPurse struct {
	lines     []byte
	snapshots *atomic.Int64
}

func (p *sealedPurse) Snapshot() (int, []byte, error) {
	p.snapshots.Add(1)
	return 1, slices.Clone(p.lines), nil
}

func (p *sealedPurse) Restore(_ int, data []byte) error {
	p.lines = append(p.lines, data...)
	return nil
}

type appendSealed struct {
	Text string
	Fail bool
}

func (m appendSealed) ReadOnly() bool { return m.Text == "" }

func (m appendSealed) Call(p *sealedPurse, _ *banyan.Self) (string, error) {
	p.lines = append(p.lines, m.Text...)
	if m.Fail {
		return "", errDeclined
	}
	return string(p.lines), nil
}

func init() { banyan.RegisterCall[appendSealed]("append sealed") }

func sealedPurses(snapshots *atomic.Int64, opts ...place.Option) *place.Kind[*sealedPurse] {
	return place.Entities("sealed", func(context.Context, *banyan.Self) (*sealedPurse, error) {
		return &sealedPurse{snapshots: snapshots}, nil
	}, append(opts, place.Shards(1))...)
}

func TestRollbackOfSnapshotter(t *testing.T) {
	needs.Time(t)
	kind := sealedPurses(new(atomic.Int64), place.Transactional())
	withShop(t, 3, func(s *shop) {
		for _, step := range []struct {
			m    appendSealed
			want string
		}{{appendSealed{"x", true}, ""}, {appendSealed{"a", false}, "a"}, {appendSealed{"y", true}, ""}, {appendSealed{"b", false}, "ab"}} {
			got, err := banyan.Call(s.ctx("n0@sim"), kind.Of("ann"), step.m)
			if got != step.want || step.m.Fail != errors.Is(err, errDeclined) {
				t.Errorf("%+v returned %q, %v; want %q", step.m, got, err, step.want)
			}
		}
	}, kind)
}

func TestReadOnlyDoesNotEncode(t *testing.T) {
	needs.Time(t)
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		var snapshots atomic.Int64
		kind := sealedPurses(&snapshots, mode)
		withShop(t, 3, func(s *shop) {
			if _, err := banyan.Call(s.ctx("n0@sim"), kind.Of("ann"), appendSealed{Text: "a"}); err != nil {
				t.Fatal(err)
			}
			snapshots.Store(0)
			for _, node := range three {
				if got, err := banyan.Call(s.ctx(node), kind.Of("ann"), appendSealed{}); got != "a" || err != nil {
					t.Fatalf("read %q, %v", got, err)
				}
			}
			if n := snapshots.Load(); n != 0 {
				t.Errorf("three reads encoded the state %d times", n)
			}
		}, kind, strict(nil)) // the check for reads that write would encode the state
	}
}

func TestStrictNodeReportsWritingRead(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	var reports atomic.Int64
	withShop(t, 3, func(s *shop) {
		writes := addCents(1)
		writes.Reads = true
		s.must(purses.Of("ann"), peek)
		s.must(purses.Of("ann"), writes)
		if n := reports.Load(); n != 1 {
			t.Errorf("%d reports, want 1", n)
		}
	}, countFailures(&reports), purses)
}

// While a commit is pending, turns run but nothing leaves: no reply, read, error or cast. Two commits cover them all.
func TestOutputWaitsForCommit(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		store := newCabinet()
		p := declare(place.Transactional(store))
		withShop(t, 3, func(s *shop) {
			watcher, notify, notified := observer(s)
			s.must(p.dest, peek)
			release, saves := holdSaves(store)
			var handled atomic.Int64
			var replies []<-chan pursed
			for i := range 10 {
				replies = append(replies, s.begin(p.dest, do(func(p *purse, self *banyan.Self) error {
					p.Tags[strconv.Itoa(i)] = i
					handled.Add(1)
					return castTo(self, watcher, notify)
				})))
			}
			read := s.begin(p.dest, peek)
			failed := s.begin(p.dest, do(func(*purse, *banyan.Self) error { return errDeclined }))
			left := len(read) + len(failed) + int(notified.Load())
			for _, r := range replies {
				left += len(r)
			}
			if handled.Load() != 10 || left != 0 {
				t.Errorf("before the commit %d turns ran and %d outputs left, want 10 and 0", handled.Load(), left)
			}
			release()
			for i, reply := range replies {
				if r := <-reply; r.err != nil || len(r.Tags) != i+1 {
					t.Errorf("reply %d = %+v; it must show the state of its own turn", i, r)
				}
			}
			if r, f := <-read, <-failed; len(r.Tags) != 10 || !errors.Is(f.err, errDeclined) {
				t.Errorf("read %+v, failed call %v", r, f.err)
			}
			pass(time.Second)
			if saves.Load() != 2 || notified.Load() != 10 {
				t.Errorf("%d saves and %d casts, want 2 and 10", saves.Load(), notified.Load())
			}
		}, p.Placed)
	})
}

func TestDeferredReplyWaitsForCommit(t *testing.T) {
	needs.Time(t)
	for _, mode := range []func(...place.Store) place.Option{place.Transactional, place.Saved} {
		for _, fromGoroutine := range []bool{false, true} {
			store := newCabinet()
			purses := place.Entities("purse", newPurse, mode(store), place.Shards(1))
			withShop(t, 3, func(s *shop) {
				var later banyan.Later[purseView]
				deferred := s.begin(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
					later = banyan.Defer[purseView](self)
					return nil
				}))
				pass(time.Second)
				release, _ := holdSaves(store)
				answering := s.begin(purses.Of("ann"), do(func(p *purse, _ *banyan.Self) error {
					p.Cents = 7
					if !fromGoroutine {
						return later.Reply(purseView{Cents: 7})
					}
					done := make(chan error)
					go func() { done <- later.Reply(purseView{Cents: 7}) }()
					return <-done
				}))
				pass(time.Second)
				if len(deferred) > 0 {
					t.Error("the deferred reply left before the commit")
				}
				release()
				if d, a := <-deferred, <-answering; d.Cents != 7 || d.err != nil || a.err != nil {
					t.Errorf("deferred reply %+v, answering call %v", d, a.err)
				}
			}, purses)
		}
	}
}

func TestCallFromHandlerKeepsOrder(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	payers := place.Entities("payer", newPurse, place.Transactional(store), place.Shards(1))
	payees := place.Entities("payee", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		release, _ := holdSaves(store)
		first := s.begin(payers.Of("ann"), do(func(p *purse, self *banyan.Self) error {
			p.Cents++
			return banyan.Cast(self, payees.Of("bob"), logLine("cast 1"))
		}))
		second := s.begin(payers.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			err := banyan.Cast(self, payees.Of("bob"), logLine("cast 2"))
			if err == nil {
				_, err = banyan.Call(self, payees.Of("bob"), logLine("call"))
			}
			return err
		}))
		pass(time.Second)
		if len(s.must(payees.Of("bob"), peek).Log) != 0 {
			t.Error("a message left before the earlier turn was committed")
		}
		release()
		if err := errors.Join((<-first).err, (<-second).err); err != nil {
			t.Fatal(err)
		}
		if got, want := s.must(payees.Of("bob"), peek).Log, []string{"cast 1", "cast 2", "call"}; !slices.Equal(got, want) {
			t.Errorf("received %q, want %q", got, want)
		}
	}, payers, payees)
}

func TestFailedCommitRestartsFromStoredState(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		store := newCabinet()
		p := declare(place.Transactional(store))
		withShop(t, 3, func(s *shop) {
			watcher, notify, notified := observer(s)
			s.must(p.dest, addCents(1))
			store.onSave(func(string, place.State) error {
				pass(time.Second)
				store.onSave(nil)
				return errors.New("disk full")
			})
			write := do(func(p *purse, self *banyan.Self) error {
				p.Cents += 10
				return castTo(self, watcher, notify)
			})
			first, second, read := s.begin(p.dest, write), s.begin(p.dest, write), s.begin(p.dest, peek)
			if a, b := <-first, <-second; !errors.Is(a.err, banyan.ErrDied) || !errors.Is(b.err, banyan.ErrDied) {
				t.Errorf("the writes returned %v and %v, want ErrDied", a.err, b.err)
			}
			if r := <-read; r.err != nil || r.Cents != 1 || notified.Load() != 0 {
				t.Errorf("the resent read returned %+v, and %d casts left; want 1 cent and none", r, notified.Load())
			}
		}, p.Placed)
	})
}

// A node that is cut off while it holds a reply must not send it after its lease has expired.
func TestNoAnswerWithoutThePlace(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		holder := string(s.must(purses.Of("ann"), addCents(1)).Node)
		read := do(func(_ *purse, self *banyan.Self) error {
			token := place.Token(self)
			for s.Sim.Isolate(holder); token.Valid(); {
				pass(time.Millisecond)
			}
			return nil
		})
		read.Reads = true
		if v, err := banyan.Call(s.ctx(holder), purses.Of("ann"), read, banyan.Timeout(time.Minute)); err == nil {
			t.Errorf("a holder without a valid token answered %+v", v)
		}
	}, purses)
}

func TestHeldOutputIsBounded(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	purses := place.Entities("purse", newPurse, place.Transactional(store), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		watcher, notify, notified := observer(s)
		release, _ := holdSaves(store)
		var handled atomic.Int64
		m := do(func(p *purse, self *banyan.Self) error {
			p.Cents++
			handled.Add(1)
			return castTo(self, watcher, notify)
		})
		const sent = 1500
		for range sent {
			if err := banyan.Cast(s.ctx("n0@sim"), purses.Of("ann"), m); err != nil {
				t.Fatal(err)
			}
		}
		pass(10 * time.Millisecond)
		if handled.Load() > 1024 {
			t.Errorf("%d turns ran while no commit finished, want at most 1024", handled.Load())
		}
		release()
		pass(time.Second)
		if notified.Load() != sent {
			t.Errorf("%d casts arrived, want %d", notified.Load(), sent)
		}
	}, purses)
}
