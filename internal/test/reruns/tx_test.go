// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

func TestTxWorkTakesEffectOnce(t *testing.T) {
	runTxWorld(t, 3, func(w *txWorld) {
		w.tenAtOnce(w.ctx, func(tx *db.Tx) error { return w.both(tx.Context(), "ten") })
		w.expectBoth("ten", 10)

		in := func(ctx context.Context, tag string) error {
			return w.onlyOnce(ctx, func(ctx context.Context) error { return w.both(ctx, tag) })
		}
		w.body = func(ctx context.Context) error { return in(ctx, "job") }
		must(t, w.work.Enqueue(w.ctx, ""))
		w.expectBoth("job", 1)

		w.body = func(ctx context.Context) error { return in(ctx, "in step") }
		must(t, w.sum.Start(w.ctx, "a", -1))
		w.expectBoth("in step", 1)

		w.c.Do(0, func(*service.Service) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { w.expect(in(r.Context(), "http"), nil) })
		}, "POST", "/")
		w.expectBoth("http", 1)

		must(t, w.onlyOnce(w.ctx, func(ctx context.Context) error {
			var group sync.WaitGroup
			for range 4 {
				group.Go(func() { w.expect(w.both(ctx, "goroutines"), nil) })
			}
			group.Wait()
			return nil
		}))
		w.expectBoth("goroutines", 4)
	})
}

func TestTxWorkSurvivesItsNode(t *testing.T) {
	runTxWorld(t, 3, func(w *txWorld) {
		must(t, w.db.Update(w.ctx, func(tx *db.Tx) error {
			return errors.Join(w.both(tx.Context(), "a"), w.note.Enqueue(tx.Context(), "b", place.Named("b"), place.After(time.Second)))
		}))
		w.c.Kill(0)
		w.ctx = w.c.On(1)
		w.c.Pass(time.Minute)
		w.expectGifts("a", 1)
		w.expectRuns("b", 1)
	})
}

func TestTxInTurnJoinsTheTurnOnCommit(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		turn := func(tag string, result error) error {
			return <-goCall(w.ctx, orders.Of("a"), handle(t, tag, func(_ *Order, self *banyan.Self) error {
				return errors.Join(result, w.onlyOnce(self, func(ctx context.Context) error {
					return errors.Join(w.both(ctx, tag), place.Post(ctx, wallets.Of("ann"), Gift{tag}, place.Named("n")))
				}))
			}))
		}
		w.expect(turn("kept", nil), nil)
		w.expectGifts("kept", 2)
		w.expectRuns("kept", 1)
		w.expect(turn("undone", errDeclined), errDeclined)
		w.expectBoth("undone", 0)
	})
}

// A process is killed when its node loses its lease. Its handler continues, and the next holder repeats the turn.
func TestWorkOfKilledTurnIsNotStoredAlone(t *testing.T) {
	type attempt func(w *txWorld, ctx context.Context, kill func()) error
	for name, add := range map[string]attempt{
		"before the commit": func(w *txWorld, ctx context.Context, kill func()) error {
			return w.db.Update(ctx, func(tx *db.Tx) error {
				defer kill()
				return errors.Join(w.increment(tx), w.both(tx.Context(), "a"), addend.Send(tx.Context(), w.sum.Of("a"), 7))
			})
		},
		"without a transaction": func(w *txWorld, ctx context.Context, kill func()) error {
			kill()
			err := errors.Join(w.both(ctx, "a"), addend.Send(ctx, w.sum.Of("a"), 7))
			if err != nil {
				w.expect(err, banyan.ErrKilled)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTxWorld(t, 1, func(w *txWorld) {
				must(t, w.sum.Start(w.ctx, "a", 0))
				var runs atomic.Int32
				m := handle(t, "killed", func(_ *Order, self *banyan.Self) error {
					ctx := context.WithoutCancel(self)
					if runs.Add(1) > 1 {
						return add(w, ctx, func() {})
					}
					return add(w, ctx, func() {
						var killer sync.WaitGroup
						killer.Go(func() { w.expect(banyan.SendExit(w.ctx, self.PID(), banyan.ErrKill), nil) })
						killer.Wait()
					})
				})
				must(t, place.Post(w.ctx, orders.Of("a"), Posted(m)))
				w.c.Pass(time.Minute)
				w.expectBoth("a", 1)
				w.expectSum("a", 7)
			})
		})
	}
}

// The transaction commits in each run of the turn. Without it, the turn would not repeat this work either.
func TestTxWorkIsNotRepeatedByRerunOfTurn(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		must(t, w.sum.Start(w.ctx, "a", 0))
		var runs atomic.Int32
		m := handle(t, "rerun", func(_ *Order, self *banyan.Self) error {
			w.expect(w.conflicting(self.Context(), func(ctx context.Context) error {
				return errors.Join(w.both(ctx, "a"), w.both(ctx, "a"), addend.Send(ctx, w.sum.Of("a"), 7))
			}), nil)
			if runs.Add(1) < 3 {
				return errDeclined
			}
			return nil
		})
		must(t, place.Post(w.ctx, orders.Of("a"), Posted(m)))
		w.c.Pass(time.Minute)
		if runs.Load() != 3 {
			t.Errorf("the turn has run %d times", runs.Load())
		}
		w.expectBoth("a", 2)
		w.expectSum("a", 7)
	})
}

// A second start would have no effect while the run exists.
func TestTxDoesNotStartDeletedRunAgain(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		var failed atomic.Bool
		m := handle(t, "restart", func(_ *Order, self *banyan.Self) error {
			w.expect(w.conflicting(self.Context(), func(ctx context.Context) error { return w.sum.Start(ctx, "a", 0) }), nil)
			if !failed.Swap(true) {
				return place.NotNow(errDeclined, time.Minute)
			}
			return nil
		})
		must(t, place.Post(w.ctx, orders.Of("a"), Posted(m)))
		w.c.Pass(10 * time.Second)
		w.expectSum("a", 0)
		must(t, w.sum.Of("a").Delete(w.ctx))
		w.c.Pass(2 * time.Minute)
		_, err := w.sum.Of("a").Get(w.ctx)
		w.expect(err, workflow.ErrNotFound)
	})
}

func (w *txWorld) expectSum(id string, want int) {
	w.t.Helper()
	must(w.t, addend.Send(w.ctx, w.sum.Of(id), 0))
	if got, err := w.sum.Wait(w.ctx, id); got != want || err != nil {
		w.t.Errorf("the sum is %d, %v; want %d", got, err, want)
	}
}

func TestTxJobOptions(t *testing.T) {
	runTxWorld(t, 3, func(w *txWorld) {
		enqueue := func(arg string, opts ...place.PostOption) func(context.Context) error {
			return func(ctx context.Context) error { return w.note.Enqueue(ctx, arg, opts...) }
		}
		later := place.After(10 * time.Second)
		must(t, w.onlyOnce(w.ctx, enqueue("urgent", place.Urgent())))
		must(t, w.onlyOnce(w.ctx, enqueue("later", later)))
		w.expectRuns("urgent", 1)
		w.expectRuns("later", 0)

		began := time.Now()
		for i := range 8 { // on the desks of all nodes
			name := fmt.Sprint(i)
			must(t, w.onlyOnce(w.ctx, enqueue("canceled at once", later, place.Named(name))))
			must(t, w.note.Cancel(w.ctx, name))
		}
		if time.Since(began) >= 2*time.Second {
			t.Error("Update has waited for a report that did not come")
		}
		must(t, enqueue("replaced", later, place.Named("a"))(w.ctx))
		must(t, w.onlyOnce(w.ctx, enqueue("named", later, place.Named("a"))))
		w.declined(w.ctx, func(ctx context.Context) error { return w.note.Cancel(ctx, "a") })
		must(t, enqueue("canceled", later, place.Named("b"))(w.ctx))
		must(t, w.conflicting(w.ctx, func(ctx context.Context) error { return w.note.Cancel(ctx, "b") }))
		w.c.Pass(20 * time.Second)
		for arg, want := range map[string]int{"later": 1, "canceled at once": 0, "replaced": 0, "named": 1, "canceled": 0} {
			w.expectRuns(arg, want)
		}
	})
}

func TestTxReplacesItsOwnNamedJobs(t *testing.T) {
	runTxWorld(t, 3, func(w *txWorld) {
		for _, run := range []func(context.Context, func(*db.Tx) error) error{w.db.Update, w.db.View} {
			must(t, run(w.ctx, func(tx *db.Tx) error {
				ctx := tx.Context()
				err := errors.Join(
					w.note.Enqueue(ctx, "canceled", place.Named("a")), w.note.Cancel(ctx, "a"),
					w.note.Enqueue(ctx, "old", place.Named("b")), w.note.Enqueue(ctx, "new", place.Named("b")))
				w.expect(run(ctx, func(tx *db.Tx) error { return errors.Join(w.note.Cancel(tx.Context(), "b"), errDeclined) }), errDeclined)
				return err
			}))
			w.expectRuns("canceled", 0)
			w.expectRuns("old", 0)
			w.expectRuns("new", 1)
		}
	})
}

func TestTxJobIsDueFromItsCommit(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		must(t, place.At("").PauseJobs(w.ctx, place.AllWork))
		w.c.Pass(time.Second)
		must(t, w.db.Update(w.ctx, func(tx *db.Tx) error {
			return errors.Join(
				w.urgent.EnqueueOnce(tx.Context(), place.Once("k"), "keyed"),
				w.urgent.Enqueue(tx.Context(), "named", place.Named("a")),
				w.note.Enqueue(tx.Context(), "delayed", place.Named("b"), place.After(4*time.Minute)))
		}))
		w.c.Pass(5 * time.Minute)
		must(t, place.At("").ResumeJobs(w.ctx, place.AllWork))
		w.c.Pass(10 * time.Second)
		w.expectRuns("keyed", 0)
		w.expectRuns("named", 0)
		w.expectRuns("delayed", 1)
	})
}

// Run it with the race detector.
func TestTxWorkOfGoroutineKeepsCallbacks(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		const each = 200
		var called atomic.Int32
		w.body = func(ctx context.Context) error {
			return w.db.Update(ctx, func(tx *db.Tx) error {
				var posts sync.WaitGroup
				defer posts.Wait()
				ctx := tx.Context()
				for range each {
					posts.Go(func() { w.expect(gift(ctx, "a"), nil) })
					tx.OnCommit(func() { called.Add(1) })
				}
				return nil
			})
		}
		must(t, w.work.Enqueue(w.ctx, ""))
		w.expectGifts("a", each)
		if called.Load() != each {
			t.Errorf("%d of %d callbacks have run", called.Load(), each)
		}
	})
}

func TestTxSharesKeysWithCalls(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		once := func(key, arg string) func(context.Context) error {
			return func(ctx context.Context) error { return w.note.EnqueueOnce(ctx, place.Once(key), arg) }
		}
		w.declined(w.ctx, once("k", "a"))
		w.expectRuns("a", 0)
		must(t, w.conflicting(w.ctx, once("k", "a")))
		must(t, w.conflicting(w.ctx, once("k", "a")))
		inTx := w.expectRuns("a", 1)
		must(t, once("k", "a")(w.ctx))
		w.expect(once("k", "b")(w.ctx), place.ErrKeyReused)
		w.expectRuns("a", 0)

		w.c.Pass(25 * time.Hour)
		must(t, once("k", "a")(w.ctx))
		must(t, w.conflicting(w.ctx, once("k", "a")))
		if alone := w.expectRuns("a", 1); !slices.Equal(alone, inTx) {
			t.Errorf("the id is %v in a transaction, and %v outside", inTx, alone)
		}

		must(t, w.conflicting(w.ctx, once("k", "b")))
		w.expectRuns("b", 0)
		letters := 0
		for _, err := range place.At(w.c.Service(0).Node.Name()).DeadLetters(w.ctx) {
			must(t, err)
			letters++
		}
		if letters != 1 {
			t.Errorf("a reused key has left %d dead letters", letters)
		}
	})
}

// A job adds the same work in each of three clusters, in another way. Its retry adds nothing.
func TestTxKeepsIDs(t *testing.T) {
	var first []string
	for _, way := range []string{"no transaction", "one at a time", "all at once"} {
		runTxWorld(t, 1, func(w *txWorld) {
			add := func(ctx context.Context) error { return w.note.Enqueue(ctx, "a") }
			start := func(ctx context.Context) error { return w.sum.Start(ctx, "run", 0) }
			perform := func(ctx context.Context, f func(context.Context) error) error {
				if way == "one at a time" {
					return w.onlyOnce(ctx, f)
				}
				return f(ctx)
			}
			var attempts atomic.Int32
			w.body = func(ctx context.Context) error {
				if way == "all at once" {
					w.tenAtOnce(ctx, func(tx *db.Tx) error { return add(tx.Context()) })
				} else {
					for range 10 {
						w.expect(perform(ctx, add), nil)
					}
				}
				w.expect(perform(ctx, start), nil)
				if attempts.Add(1) == 1 {
					return errDeclined
				}
				return nil
			}
			must(t, w.work.Enqueue(w.ctx, "", place.Once("same id")))
			w.c.Pass(10 * time.Second)
			ids := append(slices.Compact(w.expectRuns("a", 10)), w.expectRuns("step", 1)...)
			if first == nil {
				first = ids
			}
			if len(ids) != 11 || !slices.Equal(ids, first) || attempts.Load() != 2 {
				t.Errorf("%s: got the ids %v in %d attempts, want %v in 2", way, ids, attempts.Load(), first)
			}
		})
	}
}

func TestTxWorkflowCommands(t *testing.T) {
	runTxWorld(t, 3, func(w *txWorld) {
		run := w.sum.Of("a")
		start := func(ctx context.Context) error { return w.sum.Start(ctx, "a", 0) }
		w.declined(w.ctx, start)
		w.c.Pass(time.Second)
		_, err := run.Get(w.ctx)
		w.expect(err, workflow.ErrNotFound)
		must(t, w.conflicting(w.ctx, start))
		_, err = run.Get(w.ctx)
		w.expect(err, nil)

		send := func(n int, opts ...banyan.CallOption) func(context.Context) error {
			return func(ctx context.Context) error { return addend.Send(ctx, run, n, opts...) }
		}
		must(t, w.onlyOnce(w.ctx, send(1)))
		must(t, w.onlyOnce(w.ctx, send(10, place.Once("k"))))
		must(t, w.onlyOnce(w.ctx, send(10, place.Once("k"))))
		must(t, send(10, place.Once("k"))(w.ctx))
		must(t, w.conflicting(w.ctx, send(1000, place.Once("k")))) // its dead letter does not block the next signal
		must(t, w.conflicting(w.ctx, send(100)))
		w.declined(w.ctx, run.Cancel)
		w.expectSum("a", 111)
		w.expect(w.conflicting(w.ctx, send(1)), workflow.ErrFinished)
		w.expect(w.conflicting(w.ctx, run.Cancel), workflow.ErrFinished)
		w.expect(w.conflicting(w.ctx, send(10, place.Once("k"))), nil)

		must(t, w.sum.Start(w.ctx, "b", 0))
		must(t, w.conflicting(w.ctx, w.sum.Of("b").Cancel))
		_, err = w.sum.Wait(w.ctx, "b")
		w.expect(err, workflow.ErrCanceled)
	})
}

func TestTxWorkFollowsItsContext(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		must(t, w.conflicting(w.ctx, func(outer context.Context) error {
			var failed context.Context
			w.declined(outer, func(inner context.Context) error {
				failed = inner
				deeper := w.db.Update(inner, func(tx *db.Tx) error { return w.both(tx.Context(), "undone") })
				return errors.Join(deeper, w.both(inner, "undone"), w.both(outer, "outer"))
			})
			w.expect(gift(failed, "undone"), db.ErrTxDone)
			post := func(tx *db.Tx) error { return w.both(tx.Context(), "nested") }
			apart := make(chan error)
			go func() { apart <- w.db.View(outer, post) }()
			return errors.Join(<-apart, w.db.Update(outer, post), w.db.View(outer, post))
		}))
		w.expectBoth("undone", 0)
		w.expectBoth("outer", 1)
		w.expectBoth("nested", 3)

		for _, result := range []error{nil, errDeclined} {
			w.expect(w.db.View(w.ctx, func(tx *db.Tx) error { return errors.Join(w.both(tx.Context(), "view"), result) }), result)
		}
		w.expectBoth("view", 1)

		// Goroutines that outlive an attempt arrive before, during or after its commit.
		var late sync.WaitGroup
		var refused atomic.Int32
		must(t, w.onlyOnce(w.ctx, func(ctx context.Context) error {
			ctx = context.WithoutCancel(ctx)
			late.Go(func() { _ = gift(ctx, "racing") })
			late.Go(func() {
				<-time.After(time.Second)
				if errors.Is(w.both(ctx, "late"), db.ErrTxDone) {
					refused.Add(1)
				}
			})
			return nil
		}))
		late.Wait()
		w.expectGifts("racing", 1)
		w.expectBoth("late", 1)
		if refused.Load() < 3 {
			t.Errorf("%d failed attempts have refused work, want at least 3", refused.Load())
		}

		must(t, w.db.Update(w.ctx, func(tx *db.Tx) error {
			tx.OnCommit(func() { w.expect(w.both(tx.Context(), "callback"), nil) })
			return nil
		}))
		w.expectBoth("callback", 1)

		var panicked context.Context
		func() {
			defer func() { _ = recover() }()
			_ = w.db.Update(w.ctx, func(tx *db.Tx) error {
				panicked = context.WithoutCancel(tx.Context())
				panic(w.both(panicked, "panic"))
			})
		}()
		w.expect(gift(panicked, "panic"), db.ErrTxDone)
		w.expectBoth("panic", 0)
	})
}

func TestOuterContextJoinsTx(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		credit := func(tx *db.Tx) error { return db.Add(tx, w.rows, "credit", 1) }
		expectCredit := func(want int) error {
			return w.db.View(w.ctx, func(tx *db.Tx) error {
				if n, err := w.rows.Get(tx, "credit"); n != want {
					return fmt.Errorf("credited %d times, %v; want %d", n, err, want)
				}
				return nil
			})
		}
		w.tenAtOnce(w.ctx, func(tx *db.Tx) error {
			tx.OnCommit(func() { w.expect(w.db.Update(w.ctx, credit), nil) })
			return errors.Join(w.db.Update(w.ctx, credit), w.both(w.ctx, "ten"))
		})
		w.expectBoth("ten", 10)
		must(t, expectCredit(20))

		must(t, w.onlyOnce(w.ctx, func(context.Context) error {
			w.declined(w.ctx, func(context.Context) error { return w.both(w.ctx, "undone") })
			return errors.Join(w.db.Update(w.ctx, credit), expectCredit(21),
				w.sum.Start(w.ctx, "a", 0), addend.Send(w.ctx, w.sum.Of("a"), 7))
		}))
		w.expectBoth("undone", 0)
		w.expectSum("a", 7)
		must(t, expectCredit(21))

		// The context of a transaction that has committed is an ordinary one.
		must(t, w.db.Update(w.ctx, func(tx *db.Tx) error {
			tx.OnCommit(func() {
				w.expect(w.onlyOnce(w.ctx, func(context.Context) error { return w.both(tx.Context(), "later") }), nil)
			})
			return nil
		}))
		w.expectBoth("later", 1)

		w.expect(w.db.View(w.ctx, func(*db.Tx) error { return w.db.Update(w.ctx, credit) }), db.ErrReadOnly)
		w.expect(w.db.View(w.ctx, func(*db.Tx) error { return errors.Join(w.both(w.ctx, "view"), errDeclined) }), errDeclined)
		w.expectBoth("view", 0)
	})
}

// A callee has its own goroutine, and Banyan's own transactions do not join that of the caller.
func TestCallInTxDoesNotJoinIt(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		m := handle(t, "callee", func(_ *Order, self *banyan.Self) error { return w.both(self, "callee") })
		w.declined(w.ctx, func(context.Context) error {
			_, err := db.NewTable[string, int](w.ctx, w.db, "made_inside")
			_, failed := banyan.Call(w.ctx, orders.Of("a"), m)
			_, found, unread := orders.Peek(w.ctx, "other")
			if found {
				t.Error("found an entity that does not exist")
			}
			return errors.Join(err, failed, unread)
		})
		w.expectBoth("callee", 1)
	})
}

func TestOwnContextJoinsTurn(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		turn := func(tag string, result error) error {
			return <-goCall(w.ctx, orders.Of("a"), handle(t, tag, func(_ *Order, self *banyan.Self) error {
				ctx, cancel := context.WithCancel(self.Context())
				defer cancel()
				return errors.Join(result, w.both(ctx, tag), w.sum.Start(ctx, tag, 0),
					addend.Send(ctx, w.sum.Of(tag), 7, place.Once("k")), addend.Send(ctx, w.sum.Of(tag), 7, place.Once("k")),
					w.onlyOnce(self, func(context.Context) error { return w.both(self, tag) }),
					w.db.View(ctx, func(*db.Tx) error { return w.both(ctx, tag) }))
			}))
		}
		w.expect(turn("kept", nil), nil)
		w.expectBoth("kept", 3)
		w.expectSum("kept", 7)
		w.expect(turn("undone", errDeclined), errDeclined)
		w.expectBoth("undone", 0)
		_, err := w.sum.Of("undone").Get(w.ctx)
		w.expect(err, workflow.ErrNotFound)
	})
}

func TestReplyWithoutSenderFails(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		replied := make(chan error, 1)
		w.body = func(ctx context.Context) error {
			replied <- place.Reply(ctx, Gift{"reply"})
			return nil
		}
		must(t, w.work.Enqueue(w.ctx, ""))
		w.expect(<-replied, place.ErrNoSender)
	})
}
