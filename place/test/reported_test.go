// SPDX-License-Identifier: Apache-2.0

// These tests check scenarios that users have reported as bugs in other virtual actor systems and cron libraries.

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// repState is an entity whose behavior each test supplies.
type repState struct {
	N   int
	Log []string
	w   *repWorld `place:"-"`
}

type repFunc func(e *repState, self *banyan.Self) error

// repHooks are the optional parts of the entity's behavior and of the setup.
type repHooks struct {
	construct repFunc
	ring      repFunc // runs after a repRing has been logged
	terminate repFunc
	cluster   bool // three nodes instead of one
}

// repWorld is a cluster with one kind of entities.
type repWorld struct {
	*shop
	hooks  repHooks
	kind   *place.Kind[*repState]
	funcs  sync.Map // of repDo.ID to repFunc
	lastID atomic.Int64
	starts atomic.Int64 // constructor calls
	rings  atomic.Int64 // repRing handler calls, committed or not
}

// repDo runs a function of the test as a turn, and returns the state.
type repDo struct{ ID int64 }

type repView struct {
	N   int
	Log []string
}

func (m repDo) Call(e *repState, self *banyan.Self) (repView, error) {
	var err error
	if f, ok := e.w.funcs.Load(m.ID); ok {
		err = f.(repFunc)(e, self)
	}
	return repView{e.N, slices.Clone(e.Log)}, err
}

// repRing appends its tag to the log. It is sent as a reminder or as a cast.
type repRing struct{ Tag string }

func (m repRing) Cast(e *repState, self *banyan.Self) error {
	e.w.rings.Add(1)
	e.Log = append(e.Log, m.Tag)
	return e.w.hooks.ring.run(e, self)
}

func (e *repState) Terminate(self *banyan.Self, _ error) {
	if err := e.w.hooks.terminate.run(e, self); err != nil {
		e.w.t.Errorf("Terminate: %v", err)
	}
}

func (f repFunc) run(e *repState, self *banyan.Self) error {
	if f == nil {
		return nil
	}
	return f(e, self)
}

func init() {
	banyan.RegisterCall[repDo]("rep do")
	banyan.RegisterType[repView]("rep view")
	place.RegisterReminder[repRing]("rep ring")
}

var errRepRefused = errors.New("refused")

// newRepWorld declares the kind. It does not start a cluster.
func newRepWorld(hooks repHooks, opts ...place.Option) *repWorld {
	w := &repWorld{hooks: hooks}
	w.kind = place.Entities("rep", func(_ context.Context, self *banyan.Self) (*repState, error) {
		w.starts.Add(1)
		e := &repState{w: w}
		return e, hooks.construct.run(e, self)
	}, append(opts, place.Shards(3))...)
	return w
}

// run starts the cluster and calls f.
func (w *repWorld) run(t *testing.T, f func(w *repWorld)) {
	nodes := 1
	if w.hooks.cluster {
		nodes = 3
	}
	withShop(t, nodes, func(s *shop) {
		w.shop = s
		f(w)
	}, w.kind)
}

// repRun runs f against a Transactional kind, in virtual time.
func repRun(t *testing.T, hooks repHooks, f func(w *repWorld), opts ...place.Option) {
	newRepWorld(hooks, append(opts, place.Transactional())...).run(t, f)
}

func (w *repWorld) ctx() context.Context {
	return banyan.Within(w.On(0), 20*time.Second)
}

func (w *repWorld) try(key string, f repFunc) (repView, error) {
	id := w.lastID.Add(1)
	w.funcs.Store(id, repFunc(f.run))
	return banyan.Call(w.ctx(), w.kind.Of(key), repDo{id})
}

func (w *repWorld) do(key string, f repFunc) repView {
	w.t.Helper()
	v, err := w.try(key, f)
	if err != nil {
		w.t.Errorf("call %s: %v", key, err)
	}
	return v
}

func (w *repWorld) want(key string, n int, log ...string) {
	w.t.Helper()
	if v := w.do(key, nil); v.N != n || !slices.Equal(v.Log, log) {
		w.t.Errorf("state of %s = %v, want %v", key, v, repView{n, log})
	}
}

func (w *repWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

// move moves the shard of a key to the next node.
func (w *repWorld) move(key string) {
	w.t.Helper()
	from, err := w.kind.Where(w.ctx(), key)
	w.must(err)
	to := three[(slices.Index(three, string(from))+1)%len(three)]
	w.must(w.kind.Move(w.ctx(), w.kind.ShardOf(key), banyan.Atom(to)))
}

// staysAsleep fails the test if a constructor or a repRing handler runs within d.
func (w *repWorld) staysAsleep(d time.Duration) {
	w.t.Helper()
	starts, rings := w.starts.Load(), w.rings.Load()
	pass(d)
	if s, r := w.starts.Load()-starts, w.rings.Load()-rings; s != 0 || r != 0 {
		w.t.Errorf("%d starts and %d handled messages, want none", s, r)
	}
}

func repAdd(e *repState, _ *banyan.Self) error {
	e.N++
	return nil
}

func repDelete(_ *repState, self *banyan.Self) error { return place.Delete(self) }

func repIn(name string, d time.Duration) repFunc {
	return func(_ *repState, self *banyan.Self) error {
		return place.Remind(self, name, time.Now().Add(d), repRing{name})
	}
}

func repEvery(name string, d time.Duration) repFunc {
	return func(_ *repState, self *banyan.Self) error { return place.RemindEvery(self, name, d, repRing{name}) }
}

func repCancel(name string) repFunc {
	return func(_ *repState, self *banyan.Self) error { return place.Remind(self, name, time.Time{}, nil) }
}

func repTake(d time.Duration) repFunc {
	return func(*repState, *banyan.Self) error {
		pass(d)
		return nil
	}
}

func repRefuse(*repState, *banyan.Self) error { return errRepRefused }

// repAll runs the steps in order, up to the first error.
func repAll(steps ...repFunc) repFunc {
	return func(e *repState, self *banyan.Self) error {
		for _, f := range steps {
			if err := f(e, self); err != nil {
				return err
			}
		}
		return nil
	}
}

// repCronCase is a schedule, its first occurrence in the test, and the one that must follow.
type repCronCase struct{ name, schedule, first, second string }

func (c repCronCase) run(t *testing.T) {
	first, err1 := time.Parse(time.RFC3339, c.first)
	second, err2 := time.Parse(time.RFC3339, c.second)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	w := newRepWorld(repHooks{}, place.Transactional())
	launch{names: three[:1], at: first.Add(-10 * time.Second)}.run(t, func(s *shop) {
		w.shop = s
		w.do("a", func(_ *repState, self *banyan.Self) error {
			return place.RemindCron(self, "c", c.schedule, repRing{"c"})
		})
		pass(time.Until(first) + time.Second)
		w.want("a", 0, "c")
		info, err := ops.PlaceAt("n0@sim").Entity(w.ctx(), "rep", "a")
		if err != nil || !info.Remind.Equal(second) {
			t.Errorf("next occurrence = %v, %v; want %v", info.Remind.UTC(), err, second.UTC())
		}
	}, w.kind)
}

// A cron reminder follows the local time of its zone across clock changes, and finds rare dates.
func TestReportedCronOccurrences(t *testing.T) {
	for _, c := range []repCronCase{
		{"skipped hour", "CRON_TZ=Europe/Berlin 30 2 * * *", "2025-03-29T02:30:00+01:00", "2025-03-30T03:30:00+02:00"},
		{"repeated hour", "CRON_TZ=Europe/London */15 * * * *", "2025-10-26T00:45:00Z", "2025-10-26T01:00:00Z"},
		{"no midnight", "CRON_TZ=America/Sao_Paulo 0 1 * * 0", "2018-10-28T01:00:00-03:00", "2018-11-04T03:00:00Z"},
		{"Sunday as 7", "0 9 * * 7", "2025-09-07T09:00:00Z", "2025-09-14T09:00:00Z"},
		{"leap day", "0 0 29 2 *", "2024-02-29T00:00:00Z", "2028-02-29T00:00:00Z"},
	} {
		t.Run(c.name, c.run)
	}
}

// An invalid cron schedule is an error, and leaves the reminder of that name in place.
func TestReportedInvalidCron(t *testing.T) {
	repRun(t, repHooks{}, func(w *repWorld) {
		w.do("a", repIn("r", time.Second))
		for _, schedule := range []string{
			"", "TZ=UTC", "CRON_TZ=", "CRON_TZ=Mars/Base 0 9 * * *", "0 0 30 2 *", "*/0 * * * *", "* * * * * *",
			"60 * * * *", ", * * * *", "@every 0s", "@every -1s", "@reboot",
		} {
			_, err := w.try("a", func(_ *repState, self *banyan.Self) error {
				return place.RemindCron(self, "r", schedule, repRing{schedule})
			})
			if err == nil || !strings.Contains(err.Error(), "cron schedule") {
				w.t.Errorf("schedule %q: %v", schedule, err)
			}
		}
		pass(2 * time.Second)
		w.want("a", 0, "r")
	})
}

// A repeating reminder that cancels itself does not fire again, also after a move.
func TestReportedReminderCancelsItself(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true, ring: repCancel("r")}, func(w *repWorld) {
		w.do("a", repEvery("r", time.Second))
		pass(3 * time.Second)
		w.move("a")
		w.staysAsleep(3 * time.Second)
		w.want("a", 0, "r")
	})
}

// A reminder that its handler sets again, for the same time, is not removed with the one that has fired.
func TestReportedReminderReplacesItself(t *testing.T) {
	var at time.Time
	set := func(e *repState, self *banyan.Self) error {
		if len(e.Log) == 3 {
			return nil
		}
		return place.Remind(self, "r", at, repRing{"r"})
	}
	repRun(t, repHooks{ring: set}, func(w *repWorld) {
		at = time.Now().Add(time.Second)
		w.do("a", set)
		pass(2 * time.Second)
		w.want("a", 0, "r", "r", "r")
	})
}

// A reminder that becomes due during the turn that cancels or postpones it does not fire.
func TestReportedDueReminderIsCanceled(t *testing.T) {
	repRun(t, repHooks{}, func(w *repWorld) {
		w.do("a", repAll(repIn("x", time.Second), repIn("y", time.Second)))
		w.do("a", repAll(repTake(2*time.Second), repCancel("x"), repIn("y", time.Hour)))
		w.staysAsleep(2 * time.Second)
		w.want("a", 0)
	})
}

// A repeating reminder that the constructor sets keeps its phase across sleep, moves and slow handlers.
func TestReportedReminderDoesNotDrift(t *testing.T) {
	needs.Time(t)
	const period = 3 * time.Second
	var began time.Time
	ring := func(e *repState, _ *banyan.Self) error {
		if late := time.Since(began) - time.Duration(len(e.Log))*period; late.Abs() > 200*time.Millisecond {
			e.w.t.Errorf("occurrence %d is late by %v", len(e.Log), late)
		}
		pass(300 * time.Millisecond)
		return nil
	}
	repRun(t, repHooks{cluster: true, construct: repEvery("r", period), ring: ring}, func(w *repWorld) {
		began = time.Now()
		w.do("a", repAdd)
		pass(2*period + 2*time.Second)
		w.move("a")
		w.do("a", nil)
		pass(time.Until(began.Add(5*period + time.Second)))
		w.want("a", 1, "r", "r", "r", "r", "r")
	}, place.Idle(time.Second))
}

// A handler that takes longer than its interval builds no backlog, and starves no call, reminder, move or deletion.
func TestReportedHandlerLongerThanInterval(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true, ring: repTake(500 * time.Millisecond)}, func(w *repWorld) {
		w.do("a", repAll(repEvery("r", 10*time.Millisecond), repIn("other", time.Second)))
		pass(3 * time.Second)
		began := time.Now()
		if v := w.do("a", nil); !slices.Contains(v.Log, "other") || time.Since(began) > time.Second {
			w.t.Errorf("log = %v after %v, want the other reminder within a second", v.Log, time.Since(began))
		}
		w.move("a")
		pass(time.Second)
		w.must(w.kind.Delete(w.ctx(), "a"))
		w.staysAsleep(2 * time.Second)
		w.want("a", 0)
	})
}

// Occurrences that were missed while an entity was blocked are handled as one.
func TestReportedMissedOccurrences(t *testing.T) {
	repRun(t, repHooks{}, func(w *repWorld) {
		w.do("a", repEvery("r", time.Second))
		w.do("a", repTake(5200*time.Millisecond))
		pass(300 * time.Millisecond)
		w.want("a", 0, "r")
	})
}

// Reminders of many sleeping entities that are due at once take effect once each, although a node dies at that time.
func TestReportedManyRemindersAtOnce(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true, ring: repTake(20 * time.Millisecond)}, func(w *repWorld) {
		due := time.Now().Add(4 * time.Second)
		each := func(f func(key string)) {
			var work sync.WaitGroup
			for i := range 300 {
				work.Go(func() { f(fmt.Sprint("k", i)) })
			}
			work.Wait()
		}
		each(func(key string) {
			w.do(key, func(_ *repState, self *banyan.Self) error { return place.Remind(self, "r", due, repRing{"r"}) })
		})
		pass(time.Until(due) + 10*time.Millisecond)
		w.Sim.Kill("n2@sim")
		pass(6 * time.Second)
		w.staysAsleep(time.Second)
		if n := w.rings.Load(); n < 300 {
			w.t.Errorf("%d reminders fired without a call, want 300", n)
		}
		each(func(key string) { w.want(key, 0, "r") })
	}, place.Idle(time.Second))
}

// Reminders and casts that arrive before, during and after a slow Terminate are handled once, casts in order.
func TestReportedMessagesRaceWithSleep(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true, terminate: repTake(100 * time.Millisecond)}, func(w *repWorld) {
		var work sync.WaitGroup
		for i := range 30 {
			d := 950*time.Millisecond + time.Duration(i)*10*time.Millisecond
			work.Go(func() {
				key := fmt.Sprint("remind", i)
				w.do(key, repIn("r", d))
				pass(3 * time.Second)
				w.want(key, 0, "r")
			})
			work.Go(func() {
				key, tags := fmt.Sprint("cast", i), []string{"1", "2", "3", "4"}
				w.do(key, repAdd)
				pass(d)
				for _, tag := range tags {
					w.must(banyan.Cast(w.ctx(), w.kind.Of(key), repRing{tag}))
					pass(30 * time.Millisecond)
				}
				w.want(key, 1, tags...)
			})
		}
		work.Wait()
	}, place.Idle(time.Second))
}

// An entity with a backlog of casts is not idle, however long ago the last one was sent.
func TestReportedBacklogIsNotIdle(t *testing.T) {
	repRun(t, repHooks{ring: repTake(700 * time.Millisecond)}, func(w *repWorld) {
		for range 6 {
			w.must(banyan.Cast(w.ctx(), w.kind.Of("a"), repRing{"c"}))
		}
		pass(7 * time.Second)
		if s, r := w.starts.Load(), w.rings.Load(); s != 1 || r != 6 {
			w.t.Errorf("%d starts and %d handled casts, want 1 and 6", s, r)
		}
	}, place.Idle(time.Second))
}

// A reminder that Terminate sets, for sleep or for a move, fires.
func TestReportedReminderFromTerminate(t *testing.T) {
	needs.Time(t)
	terminate := func(e *repState, self *banyan.Self) error {
		if len(e.Log) > 0 {
			return nil
		}
		return repIn("r", time.Second)(e, self)
	}
	repRun(t, repHooks{cluster: true, terminate: terminate}, func(w *repWorld) {
		w.do("moves", nil)
		w.move("moves")
		w.do("sleeps", nil)
		pass(4 * time.Second)
		w.want("moves", 0, "r")
		w.want("sleeps", 0, "r")
	}, place.Idle(time.Second))
}

// A reminder whose handler fails is retried, and the failed attempts leave no changes.
func TestReportedFailingReminder(t *testing.T) {
	ring := func(e *repState, _ *banyan.Self) error {
		if e.w.rings.Load() < 3 {
			return errRepRefused
		}
		return nil
	}
	for name, mode := range map[string]place.Option{"Saved": place.Saved(), "Transactional": place.Transactional()} {
		t.Run(name, func(t *testing.T) {
			newRepWorld(repHooks{ring: ring}, mode).run(t, func(w *repWorld) {
				w.do("a", repIn("r", time.Second))
				pass(4 * time.Second)
				w.want("a", 0, "r")
			})
		})
	}
}

// Times in the far future do not overflow and fire early; times in the far past are due at once, in order.
func TestReportedExtremeReminderTimes(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true}, func(w *repWorld) {
		w.do("a", func(_ *repState, self *banyan.Self) error {
			return errors.Join(
				place.Remind(self, "9999", time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC), repRing{"9999"}),
				place.RemindEvery(self, "longest", 1<<63-1, repRing{"longest"}),
				place.Remind(self, "epoch", time.Unix(0, 0), repRing{"epoch"}),
				place.Remind(self, "zero", time.Time{}, repRing{"zero"}))
		})
		pass(2 * time.Second)
		w.move("a")
		w.staysAsleep(2 * time.Second)
		w.want("a", 0, "zero", "epoch")
	}, place.Idle(time.Second))
}

// No way of deleting an entity lets the reminder of its constructor, or its Terminate, bring it back.
func TestReportedDeletedEntityStaysDeleted(t *testing.T) {
	ring := func(e *repState, self *banyan.Self) error {
		if place.Key(self) == "reminder" {
			return place.Delete(self)
		}
		return nil
	}
	repRun(t, repHooks{construct: repEvery("r", time.Second), ring: ring, terminate: repAdd}, func(w *repWorld) {
		keys := []string{"reminder", "handler", "outside"}
		for _, key := range keys {
			w.do(key, repAdd)
		}
		pass(1500 * time.Millisecond)
		w.do("handler", repDelete)
		w.must(w.kind.Delete(w.ctx(), "outside"))
		w.staysAsleep(3 * time.Second)
		for _, key := range keys {
			w.want(key, 0)
		}
	})
}

// Calls that race with deletions and moves are each applied to exactly one incarnation.
func TestReportedDeleteRacesWithCalls(t *testing.T) {
	needs.Time(t)
	repRun(t, repHooks{cluster: true}, func(w *repWorld) {
		var work sync.WaitGroup
		for range 4 {
			work.Go(func() {
				for range 40 {
					w.do("a", repAdd)
					pass(7 * time.Millisecond)
				}
			})
		}
		work.Go(func() {
			for range 3 {
				pass(40 * time.Millisecond)
				w.move("a")
			}
		})
		total := 0
		for range 15 {
			total += w.do("a", repDelete).N
			pass(14 * time.Millisecond)
		}
		work.Wait()
		total += w.do("a", nil).N
		if total != 160 {
			w.t.Errorf("the incarnations counted %d calls, want 160", total)
		}
	})
}

// A deletion during a move removes state and reminders, and spares what is written under the key afterwards.
func TestReportedDeleteDuringMove(t *testing.T) {
	needs.Time(t)
	terminate := repAll(repTake(50*time.Millisecond), repAdd)
	repRun(t, repHooks{cluster: true, terminate: terminate}, func(w *repWorld) {
		for i := range 8 {
			w.do("a", repAll(repAdd, repIn("old", time.Second)))
			var work sync.WaitGroup
			work.Go(func() { w.move("a") })
			pass(time.Duration(i) * 10 * time.Millisecond)
			w.must(w.kind.Delete(w.ctx(), "a"))
			work.Wait()
			w.want("a", 0)
		}
		w.do("a", repIn("new", time.Second))
		pass(2 * time.Second)
		if v := w.do("a", nil); !slices.Equal(v.Log, []string{"new"}) { // N changes if the shard is rebalanced
			w.t.Errorf("log = %v, want [new]", v.Log)
		}
	})
}

// An awake entity expires on time although it is read, and its repeating reminder expires with it.
func TestReportedAwakeEntityExpires(t *testing.T) {
	forget := func(e *repState, _ *banyan.Self) error {
		e.Log = nil
		return nil
	}
	repRun(t, repHooks{construct: repEvery("r", 700*time.Millisecond), ring: forget}, func(w *repWorld) {
		w.do("a", repAdd)
		for range 5 {
			pass(500 * time.Millisecond)
			w.want("a", 1)
		}
		pass(600 * time.Millisecond)
		w.staysAsleep(3 * time.Second)
		w.want("a", 0)
	}, place.ExpireAfter(3*time.Second))
}

// A write near the time of expiry applies to the old state or to a new one, and then lasts for the full time.
func TestReportedWriteRacesWithExpiry(t *testing.T) {
	for name, idle := range map[string]time.Duration{"asleep": time.Second, "awake": time.Hour} {
		t.Run(name, func(t *testing.T) {
			repRun(t, repHooks{}, func(w *repWorld) {
				var work sync.WaitGroup
				for i := range 40 {
					work.Go(func() {
						key := fmt.Sprint("k", i)
						w.do(key, repAdd)
						pass(3*time.Second + time.Duration(i/2-10)*time.Millisecond)
						n := w.do(key, repAll(repTake(time.Duration(i%2)*50*time.Millisecond), repAdd)).N
						pass(2800 * time.Millisecond)
						w.want(key, n)
						pass(400 * time.Millisecond)
						w.want(key, 0)
					})
				}
				work.Wait()
			}, place.ExpireAfter(3*time.Second), place.Idle(idle))
		})
	}
}

// Prune removes no write and no reminder that arrives while it runs.
func TestReportedPruneRacesWithWrites(t *testing.T) {
	repRun(t, repHooks{construct: repTake(10 * time.Millisecond)}, func(w *repWorld) {
		const keys = 24
		for i := range keys {
			w.do(fmt.Sprint("k", i), repAdd)
			w.do(fmt.Sprint("k", i), func(e *repState, _ *banyan.Self) error {
				e.N = 0
				return nil
			})
		}
		var work sync.WaitGroup
		for i := range keys {
			work.Go(func() {
				pass(time.Duration(i*7%keys) * 4 * time.Millisecond)
				w.do(fmt.Sprint("k", i), []repFunc{repAdd, repIn("r", 2*time.Second)}[i%2])
			})
		}
		_, err := w.kind.Prune(w.ctx())
		w.must(err)
		work.Wait()
		pass(3 * time.Second)
		for i := 0; i < keys; i += 2 {
			w.want(fmt.Sprint("k", i), 1)
			w.want(fmt.Sprint("k", i+1), 0, "r")
		}
	})
}

// A turn that fails or panics leaves no change, reminder, cancellation, deletion or cast for a later turn to commit.
func TestReportedRollback(t *testing.T) {
	cast := func(e *repState, self *banyan.Self) error {
		return errors.Join(
			banyan.Cast(self, e.w.kind.Of("other"), repRing{"cast"}),
			banyan.Cast(self, e.w.kind.Of(place.Key(self)), repRing{"self"}))
	}
	repRun(t, repHooks{}, func(w *repWorld) {
		for key, fail := range map[string]repFunc{
			"error": repRefuse,
			"panic": func(*repState, *banyan.Self) error { panic(errRepRefused) },
		} {
			w.do(key, repAll(repAdd, repIn("kept", time.Second)))
			turn := repAll(repAdd, repCancel("kept"), repIn("new", 0), cast, repDelete, fail)
			if _, err := w.try(key, turn); err == nil {
				w.t.Errorf("%s: the call succeeded", key)
			}
			w.do(key, repAdd)
			pass(2 * time.Second)
			w.want(key, 2, "kept")
		}
		w.want("other", 0)
		w.do("deleted", repAll(repAdd, cast, repDelete))
		pass(time.Second)
		w.want("other", 0, "cast")
	})
}

// An entity that owes a reply is not idle.
func TestReportedOwedReplyIsNotIdle(t *testing.T) {
	repRun(t, repHooks{}, func(w *repWorld) {
		w.do("a", func(_ *repState, self *banyan.Self) error {
			later := banyan.Defer[repView](self)
			time.AfterFunc(4*time.Second, func() { _ = later.Reply(repView{}) })
			return nil
		})
	}, place.Idle(time.Second))
}

// Delete from Terminate removes the state and the reminders.
func TestReportedDeleteFromTerminate(t *testing.T) {
	terminate := func(e *repState, self *banyan.Self) error {
		if e.N > 0 {
			return place.Delete(self)
		}
		return nil
	}
	repRun(t, repHooks{terminate: terminate}, func(w *repWorld) {
		w.do("a", repAll(repAdd, repIn("r", 3*time.Second)))
		w.staysAsleep(4 * time.Second)
		w.want("a", 0)
	}, place.Idle(time.Second))
}
