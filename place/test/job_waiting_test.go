// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// creditCent adds a cent to a fund.
type creditCent struct{ At time.Time }

func (creditCent) Cast(f *fund, _ *banyan.Self) error {
	f.Cents++
	return nil
}

func init() { banyan.RegisterCast[creditCent]("%test_credit_cent") }

func expectCents(t *testing.T, ctx context.Context, key string, want int) {
	t.Helper()
	got := 0
	f, found, err := funds.Peek(ctx, key)
	if found {
		got = f.Cents
	}
	if err != nil || got != want {
		t.Errorf("%s: got %d cents, %v, want %d", key, got, err, want)
	}
}

// jobCounts returns the statistics of a job type, and its work with the state waiting, on all of two nodes.
func jobCounts(t *testing.T, c *servicetest.Cluster, name string) (sum ops.JobStats, waiting []ops.Work) {
	t.Helper()
	for node := range 2 {
		types, err := operatorOf(c, node).Jobs(c.On(node))
		must(t, err)
		for _, j := range types {
			if j.Name == name {
				sum.Waiting += j.Waiting
				sum.Retrying += j.Retrying
			}
		}
		work, _, err := operatorOf(c, node).Work(c.On(node), ops.WorkFilter{Name: name, State: ops.WorkWaiting}, 0)
		must(t, err)
		waiting = append(waiting, work...)
	}
	return sum, waiting
}

func allDeadLetters(t *testing.T, c *servicetest.Cluster) (list []place.DeadLetter) {
	t.Helper()
	for letter, err := range nodeOf(c, 0).DeadLetters(c.On(0)) {
		must(t, err)
		list = append(list, letter)
	}
	return list
}

func TestWaitingDoesNotMultiplyEffects(t *testing.T) {
	later := newPostedTurn(func(*fund, *banyan.Self) error { return place.NotNow(errors.New("busy"), time.Minute) })
	waits := map[string]func(context.Context) error{
		"offline": func(context.Context) error { return registry.ErrOffline },
		"full":    func(context.Context) error { return place.ErrOutboxFull },
		"build":   func(context.Context) error { return banyan.ErrNotUnderstood },
		"not now": func(context.Context) error { return place.NotNow(errors.New("429"), time.Minute) },
		"passed on": func(ctx context.Context) error {
			_, err := banyan.Call(ctx, funds.Of("busy"), handle[fund]{later.ID})
			return err
		},
	}
	const ping workflow.Signal[int] = "ping"
	listener := workflow.Define("listener", func(r *workflow.Run, key string) (int, error) {
		for i := 0; ; i++ {
			round := r.Scope(fmt.Sprint(i))
			if _, err := workflow.Await(round, ping, 0); err != nil {
				return 0, err
			}
			if _, err := workflow.Call(round, "count", funds.Of(key), deposit{Cents: 1}); err != nil {
				return 0, err
			}
		}
	})
	count := place.Jobs("count", func(ctx context.Context, key string) error {
		return place.Post(ctx, funds.Of(key), creditCent{})
	})
	var online atomic.Bool
	// Each of these four effects adds a cent.
	notify := func(ctx context.Context, key string) error {
		err := errors.Join(
			place.Post(ctx, funds.Of(key), creditCent{}),
			count.Enqueue(ctx, key),
			count.Cancel(ctx, key),
			count.Enqueue(ctx, key, place.Named(key), place.After(time.Minute)),
			listener.Start(ctx, key, key),
			ping.Send(ctx, listener.Of(key), 1))
		if _, wait, _ := strings.Cut(key, "/"); err == nil && !online.Load() {
			return waits[wait](ctx)
		}
		return err
	}
	job := place.Jobs("notify", notify, place.MaxAttempts(1))
	flow := workflow.Define("notify", func(r *workflow.Run, key string) (bool, error) {
		step := func(ctx context.Context, key string) (bool, error) { return true, notify(ctx, key) }
		return workflow.Step(r, "notify", step, key, workflow.MaxAttempts(1))
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		var keys []string
		for wait := range waits {
			must(t, job.Enqueue(c.On(0), "job/"+wait))
			must(t, flow.Start(c.On(0), wait, "step/"+wait))
			keys = append(keys, "job/"+wait, "step/"+wait)
		}
		c.Pass(10 * time.Minute)
		must(t, c.Restart(1))
		c.Pass(50*time.Minute + 500*time.Millisecond)
		for _, key := range keys {
			expectCents(t, c.On(0), key, 4)
		}
		if stats, listed := jobCounts(t, c, "notify"); stats.Waiting != len(waits) || stats.Retrying != 0 || len(listed) != len(waits) {
			t.Errorf("got %+v and the list %+v, want %d waiting jobs", stats, listed, len(waits))
		}

		online.Store(true)
		c.Pass(2 * time.Minute)
		for _, key := range keys {
			expectCents(t, c.On(0), key, 4)
		}
		for wait := range waits {
			if info, err := flow.Of(wait).Get(c.On(0)); err != nil || info.Status != workflow.Completed {
				t.Errorf("got %+v, %v, want a completed run", info, err)
			}
		}
		if stats, listed := jobCounts(t, c, "notify"); stats.Waiting+len(listed)+len(allDeadLetters(t, c)) != 0 {
			t.Errorf("got %+v, %+v and the dead letters %+v, want nothing", stats, listed, allDeadLetters(t, c))
		}
	}, funds, count, job, flow, listener, servicetest.FewShards())
}

func TestWaitingRepeatsNoCallOrTransaction(t *testing.T) {
	var database *db.DB
	relay := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		_, err := banyan.Call(self, funds.Of("once/nested"), deposit{Cents: 1})
		return errors.Join(err, registry.ErrOffline)
	})
	effects := map[string]func(ctx context.Context, key string) error{
		"time": func(ctx context.Context, key string) error {
			return place.Post(ctx, funds.Of(key), creditCent{time.Now()})
		},
		"call": func(ctx context.Context, key string) error {
			_, err := banyan.Call(ctx, funds.Of(key), deposit{Cents: 1})
			return err
		},
		"transaction": func(ctx context.Context, key string) error {
			return database.Update(ctx, func(tx *db.Tx) error { return place.PostTx(tx, funds.Of(key), creditCent{}) })
		},
		"nested": func(ctx context.Context, key string) error {
			_, err := banyan.Call(ctx, funds.Of("relay/"+key), handle[fund]{relay.ID})
			return err
		},
		"saved": func(ctx context.Context, key string) error {
			if _, err := banyan.Call(ctx, savedFunds.Of(key), deposit{Cents: 1}); err != nil {
				return err
			}
			return place.Post(ctx, funds.Of(key), creditCent{})
		},
	}
	run := func(ctx context.Context, key string) error {
		_, effect, _ := strings.Cut(key, "/")
		if err := effects[effect](ctx, key); err != nil {
			return err
		}
		return registry.ErrOffline
	}
	job := place.Jobs("once", run, place.MaxAttempts(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		database = c.Service(0).DB
		for effect := range effects {
			must(t, job.Enqueue(c.On(0), "once/"+effect))
		}
		c.Pass(time.Hour)
		for effect := range effects {
			expectCents(t, c.On(0), "once/"+effect, 1)
		}
		if letters := allDeadLetters(t, c); len(letters) != 0 {
			t.Errorf("got the dead letters %+v, want jobs that still wait", letters)
		}
	}, funds, savedFunds, job, servicetest.FewShards())
}

// These jobs add their work for another receiver in each attempt, or in a way that is not a plain post.
func TestWaitingDoesNotMultiplyRunsAndSignals(t *testing.T) {
	const ping workflow.Signal[int] = "ping"
	var database *db.DB
	var got events
	flow := workflow.Define("count", func(r *workflow.Run, name string) (int, error) {
		for i := 0; ; i++ {
			round := r.Scope(fmt.Sprint(i))
			_, err := workflow.Step(round, "note", func(context.Context, int) (bool, error) {
				got.add(name)
				return true, nil
			}, 0)
			if err == nil && name == "signal" {
				_, err = workflow.Await(round, ping, 0)
			}
			if err != nil || name != "signal" {
				return 0, err
			}
		}
	}, workflow.Keep(5*time.Minute))
	effects := map[string]func(context.Context) error{
		"fixed":  func(ctx context.Context) error { return flow.Start(ctx, "fixed", "fixed") },
		"random": func(ctx context.Context) error { return flow.Start(ctx, rand.Text(), "random") },
		"new id": func(ctx context.Context) error { return flow.Start(ctx, place.NewID(ctx), "new id") },
		"signal": func(ctx context.Context) error {
			return database.View(ctx, func(tx *db.Tx) error { return ping.Send(tx.Context(), flow.Of("signal"), 1) })
		},
	}
	job := place.Jobs("notify", func(ctx context.Context, effect string) error {
		return cmp.Or(effects[effect](ctx), registry.ErrOffline)
	}, place.MaxAttempts(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		database = c.Service(0).DB
		must(t, flow.Start(c.On(0), "signal", "signal"))
		for effect := range effects {
			must(t, job.Enqueue(c.On(0), effect))
		}
		c.Pass(time.Hour)
		// The second run with a random id shows that the job would start one in each attempt, and uses up its attempts.
		if all, want := slices.Sorted(slices.Values(got.all())), []string{"fixed", "new id", "random", "random", "signal", "signal"}; !slices.Equal(all, want) {
			t.Errorf("got %q, want %q", all, want)
		}
	}, funds, job, flow, servicetest.FewShards())
}

func TestWaitingLosesNoNamedJob(t *testing.T) {
	var database *db.DB
	var ran events
	named := ran.job("named")
	inTx := map[string]func(context.Context, func(*db.Tx) error) error{
		"update": func(ctx context.Context, f func(*db.Tx) error) error { return database.Update(ctx, f) },
		"view":   func(ctx context.Context, f func(*db.Tx) error) error { return database.View(ctx, f) },
	}
	var waited sync.Map
	job := place.Jobs("schedule", func(ctx context.Context, name string) (err error) {
		_, again := waited.LoadOrStore(name, true)
		arg := name
		if run := inTx[name]; run != nil {
			err = run(ctx, func(tx *db.Tx) error { return named.Cancel(tx.Context(), name) })
		} else if again {
			arg = "changed"
		}
		err = errors.Join(err, named.Enqueue(ctx, arg, place.Named(name), place.After(time.Minute)))
		if err != nil || again {
			return err
		}
		return registry.ErrOffline
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		database = c.Service(0).DB
		for _, name := range []string{"update", "view", "argument"} {
			must(t, job.Enqueue(c.On(0), name))
		}
		c.Pass(5 * time.Minute)
		if all, want := slices.Sorted(slices.Values(ran.all())), []string{"argument", "update", "view"}; !slices.Equal(all, want) {
			t.Errorf("got %q, want %q", all, want)
		}
	}, funds, job, named, servicetest.FewShards())
}

func TestNotNowAfterAnEffect(t *testing.T) {
	var database *db.DB
	var reports failureReports
	var attempts atomic.Int32
	job := place.Jobs("charge", func(ctx context.Context, key string) (err error) {
		if key == "post" {
			err = place.Post(ctx, funds.Of(key), creditCent{})
		} else {
			attempts.Add(1)
			err = database.Update(ctx, func(tx *db.Tx) error { return place.Post(tx.Context(), funds.Of(key), creditCent{}) })
		}
		return cmp.Or(err, place.NotNow(errRateLimit, time.Hour))
	}, place.Deadline(90*time.Minute), reports.option())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		database = c.Service(0).DB
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return errors.Join(job.Add(self, "post"), job.Add(self, "transaction")) })
		c.Pass(2 * time.Hour)
		reports.expect(t, "post", "late maybe")
		reports.expect(t, "transaction", "late maybe")
		if attempts.Load() != 2 {
			t.Errorf("got %d attempts, want one in each hour", attempts.Load())
		}
	}, funds, job, servicetest.FewShards())
}

func TestWaitingReminderIsListed(t *testing.T) {
	var online atomic.Bool
	ring := newPostedTurn(func(*fund, *banyan.Self) error {
		if online.Load() {
			return nil
		}
		return registry.ErrOffline
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		expect := func(want int) {
			t.Helper()
			work, _, err := operatorOf(c, 0).Work(c.On(0), ops.WorkFilter{State: ops.WorkWaiting}, 0)
			must(t, err)
			if posts := friend.Of[place.Placer]().Outbox(c.Service(0).Placer).Posts; posts != want || len(work) != want || want > 0 && work[0].Named != "ring" {
				t.Errorf("got %d posts and the list %+v, want %d", posts, work, want)
			}
		}
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Remind(self, "ring", time.Now(), postedReminder{ring.ID}) })
		c.Pass(time.Hour)
		expect(1)
		online.Store(true)
		c.Pass(time.Minute + time.Second)
		expect(0)
	}, funds)
}

func TestNotNowKeepsIDs(t *testing.T) {
	var ids, attempts events
	charge := place.Jobs("charge", func(ctx context.Context, _ int) error {
		ids.add(place.JobID(ctx))
		return nil
	})
	var began time.Time
	bill := place.Jobs("bill", func(ctx context.Context, cents int) error {
		attempts.add(fmt.Sprint(place.Attempt(ctx), " at ", time.Since(began).Round(time.Minute)))
		if _, err := banyan.Call(ctx, funds.Of("a"), deposit{}); err != nil {
			return err
		}
		if err := charge.Enqueue(ctx, cents); err != nil || len(attempts.all()) > 2 {
			return err
		}
		return place.NotNow(errors.New("429"), 20*time.Minute)
	}, place.MaxAttempts(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		began = time.Now()
		must(t, bill.Enqueue(c.On(0), 30))
		c.Pass(time.Hour)
		attempts.expect(t, "1 at 0s", "1 at 20m0s", "1 at 40m0s")
		if got := ids.all(); len(got) != 1 {
			t.Errorf("got the charges %q, want one", got)
		}
	}, funds, charge, bill, servicetest.FewShards())
}
