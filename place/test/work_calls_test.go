// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// lowerLimits applies to the nodes that are running.
func lowerLimits(c *servicetest.Cluster, nodes int, limits placehook.Limits) {
	for node := range nodes {
		nodelocal.Set(c.Service(node).Node, limits)
	}
}

// storedWork runs one function as each kind of work. The function gets the kind.
type storedWork struct {
	job, onWorker *place.Job[string]
	flow          *workflow.Workflow[string, bool]
	owners        *place.Kind[*fund]
	run           func(ctx context.Context, kind string) error
}

var kindsOfWork = []string{"job", "worker", "step", "post", "reminder"}

// withStoredWork calls test with three nodes, of which the last is a worker.
func withStoredWork(t *testing.T, run func(context.Context, string) error, test func(*servicetest.Cluster, *storedWork)) {
	needs.Time(t)
	w := &storedWork{run: run}
	w.job = place.Jobs("work", run)
	w.onWorker = place.Jobs("remote work", run, place.Role("worker"))
	w.owners = place.Entities("owner", zeroState[fund], place.Transactional(), place.Shards(1))
	w.flow = workflow.Define("work", func(r *workflow.Run, kind string) (bool, error) {
		step := func(ctx context.Context, kind string) (bool, error) { return true, place.Temporary(run(ctx, kind)) }
		return workflow.Step(r, "step", step, kind, workflow.UndoCall(funds.Of("undo"), readFund{})) // so a failure parks
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		c.AddWithRoles("worker")
		test(c, w)
	}, funds, w.job, w.onWorker, w.owners, w.flow, servicetest.FewShards())
}

func (w *storedWork) start(t *testing.T, c *servicetest.Cluster) {
	post := newPostedTurn(func(_ *fund, self *banyan.Self) error { return w.run(self, "post") })
	reminder := newPostedTurn(func(_ *fund, self *banyan.Self) error { return w.run(self, "reminder") })
	inTurn(t, c, w.owners.Of("a"), func(self *banyan.Self) error {
		return errors.Join(w.job.Add(self, "job"), w.onWorker.Add(self, "worker"), w.flow.Start(self, "a", "step"),
			place.Post(self, w.owners.Of("b"), post), place.Remind(self, "r", time.Now(), postedReminder{reminder.ID}))
	})
}

func (w *storedWork) retry(t *testing.T, c *servicetest.Cluster) {
	for _, letter := range deadLetters(t, c) {
		must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letter.ID))
	}
	must(t, w.flow.Of("a").Retry(c.On(0)))
	c.Pass(time.Minute)
}

// expect checks the deposits of each kind of work, and that all of it has either succeeded or been refused.
func (w *storedWork) expect(t *testing.T, c *servicetest.Cluster, cents int, refused bool) {
	t.Helper()
	for _, kind := range kindsOfWork {
		must(t, hasCents(c, funds.Of(kind), cents))
	}
	info, err := w.flow.Of("a").Get(c.On(0))
	must(t, err)
	letters := deadLetters(t, c)
	refusals := strings.Count(fmt.Sprint(letters, info.Problem), "too old to be repeated safely")
	if refused && refusals != len(kindsOfWork) || !refused && (len(letters) > 0 || info.Status != workflow.Completed) {
		t.Errorf("got the run %+v and the letters %+v, want refused: %v", info, letters, refused)
	}
}

// depositTwice makes one call under the work's own id, and one with a key that others could use.
func depositTwice(ctx context.Context, kind string) error {
	for _, key := range []string{place.JobID(ctx), "invoice-7"} { // in a turn, the first is a nested call
		if _, err := banyan.Call(ctx, funds.Of(kind), deposit{Cents: 1}, place.Once(key)); err != nil {
			return err
		}
	}
	return nil
}

func TestRetriedDeadLetterRepeatsNoCall(t *testing.T) {
	for _, late := range []bool{false, true} {
		var fixed atomic.Bool
		withStoredWork(t, func(ctx context.Context, kind string) error {
			if err := depositTwice(ctx, kind); err != nil || fixed.Load() {
				return err
			}
			return place.Permanent(errDeclined)
		}, func(c *servicetest.Cluster, w *storedWork) {
			if late {
				lowerLimits(c, 3, placehook.Limits{Retention: 2 * time.Minute})
			}
			w.start(t, c)
			c.Pass(10 * time.Minute) // ten times the KeepReceipts of funds
			fixed.Store(true)
			w.retry(t, c)
			w.expect(t, c, 2, late)
			if late {
				w.retry(t, c)
				w.expect(t, c, 2, true)
			}
			// For any other caller, the key has expired as usual.
			_, err := banyan.Call(c.On(0), funds.Of("job"), deposit{Cents: 1}, place.Once("invoice-7"))
			must(t, errors.Join(err, hasCents(c, funds.Of("job"), 3)))
		})
	}
}

func TestRetriesRenewTheirReceipts(t *testing.T) {
	var fixed atomic.Bool
	withStoredWork(t, func(ctx context.Context, kind string) error {
		if err := depositTwice(ctx, kind); err != nil {
			return err
		}
		if !fixed.Load() {
			return place.NotNow(errDeclined, 100*time.Second)
		}
		_, err := banyan.Call(ctx, funds.Of(kind), deposit{Cents: 1}, place.Once("a new call of old work"))
		return err
	}, func(c *servicetest.Cluster, w *storedWork) {
		lowerLimits(c, 3, placehook.Limits{Retention: 2 * time.Minute})
		w.start(t, c)
		c.Pass(12 * time.Minute)
		fixed.Store(true)
		c.Pass(2 * time.Minute)
		w.expect(t, c, 3, false)
	})
}

// readTurn is a call of turnOf that claims to be read-only.
type readTurn handle[fund]

func (readTurn) ReadOnly() bool { return true }

func (m readTurn) Call(f *fund, self *banyan.Self) (bool, error) {
	return handle[fund](m).Call(f, self)
}

// The handler of a read has no trail, so only the receipt of its first call keeps it from making another one.
func TestRefusedRepeatRenewsTheReceipt(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[readTurn]("%read_turn")
	drafts := place.Entities("draft", zeroState[fund], place.SavedOnMove(), place.Shards(1))
	callees := []*place.Kind[*fund]{funds, drafts}
	var runs, accepted atomic.Int32
	read := readTurn{handlerID.Add(1)}
	handlers.Store(read.ID, func(_ *fund, self *banyan.Self) error {
		cents := int(runs.Add(1))
		for _, callee := range callees {
			if _, err := banyan.Call(self, callee.Of("callee"), deposit{Cents: cents}); err == nil {
				accepted.Add(1)
			}
		}
		return nil
	})
	post := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		_, err := banyan.Call(self, funds.Of("reader"), read)
		return place.NotNow(errors.Join(err, errDeclined), 100*time.Second)
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		lowerLimits(c, 1, placehook.Limits{Retention: 2 * time.Minute})
		must(t, place.Post(c.On(0), funds.Of("owner"), post))
		c.Pass(3 * time.Hour)
		if runs.Load() < 100 || accepted.Load() != 2 {
			t.Errorf("%d calls of %d runs were accepted, want the two of the first", accepted.Load(), runs.Load())
		}
	}, funds, drafts, servicetest.FewShards())
}

func TestCallOfCrashedAttemptIsNotRepeatedLate(t *testing.T) {
	var fixed atomic.Bool
	withStoredWork(t, func(ctx context.Context, kind string) error {
		if err := depositTwice(ctx, kind); err != nil || fixed.Load() {
			return err
		}
		if self, ok := ctx.(*banyan.Self); ok {
			ctx = self.Context()
		}
		<-ctx.Done()
		return ctx.Err()
	}, func(c *servicetest.Cluster, w *storedWork) {
		lowerLimits(c, 3, placehook.Limits{Retention: 2 * time.Minute})
		w.start(t, c)
		c.Pass(3 * time.Second)
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), place.AllWork))
		for node := range 3 {
			c.Kill(node)
			must(t, c.Restart(node))
		}
		c.Pass(10 * time.Minute)
		fixed.Store(true)
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), place.AllWork))
		c.Pass(time.Minute)
		w.expect(t, c, 2, true)
	})
}

func TestFanOutBeyondItsLimitIsRefused(t *testing.T) {
	var ran events
	charge := ran.job("charge")
	billing := place.Jobs("billing", func(ctx context.Context, _ string) error {
		return errors.Join(charge.Enqueue(ctx, "a"), charge.Enqueue(ctx, "b"))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		lowerLimits(c, 1, placehook.Limits{Positions: 1})
		must(t, billing.Enqueue(c.On(0), ""))
		c.Pass(5 * time.Second)
		ran.expect(t, "a")
		if list := deadLetters(t, c); len(list) != 1 || !strings.Contains(list[0].Error, "divide them among several jobs") {
			t.Errorf("got the dead letters %+v", list)
		}
	}, charge, billing)
}

func TestRetriedLogEntryRepeatsNoCall(t *testing.T) {
	needs.Time(t)
	var attempts atomic.Int32
	log := place.Log[int]("fees")
	owners := place.Entities("owner", zeroState[fund], place.Transactional(), place.Shards(1), log)
	fees := log.Consume("fees", func(ctx context.Context, batch []place.Logged[int]) error {
		_, err := banyan.Call(ctx, funds.Of("a"), deposit{Cents: 1}, place.Once(batch[0].Key+batch[0].Cursor))
		if attempts.Add(1) == 1 {
			return place.Permanent(errDeclined)
		}
		return err
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, owners.Of("a"), func(self *banyan.Self) error { return log.Append(self, 1) })
		c.Pass(10 * time.Minute)
		must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), deadLetters(t, c)[0].ID))
		c.Pass(10 * time.Second)
		if err := hasCents(c, funds.Of("a"), 1); err != nil || attempts.Load() != 2 {
			t.Errorf("after %d attempts: %v", attempts.Load(), err)
		}
	}, funds, owners, fees)
}

// The callee of a key that others could use fails after two effects that have receipts of their own sorts.
func TestEffectsBelowSharedKeyOutlastIt(t *testing.T) {
	needs.Time(t)
	var runs atomic.Int32
	m := handle[fund]{newPostedTurn(func(_ *fund, self *banyan.Self) error {
		err := errors.Join(funds.Delete(self, "b"), outsideTurn(self, func(ctx context.Context) error {
			return place.Post(ctx, funds.Of("b"), credit{Cents: 1})
		}))
		if err == nil && runs.Add(1) == 1 {
			return place.NotNow(errDeclined, 10*time.Minute)
		}
		return err
	}).ID}
	job := place.Jobs("work", func(ctx context.Context, _ string) error {
		_, err := banyan.Call(ctx, funds.Of("a"), m, place.Once("invoice-7"))
		return err
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), ""))
		c.Pass(time.Second)
		_, err := banyan.Call(c.On(0), funds.Of("b"), deposit{Cents: 10})
		must(t, err)
		c.Pass(11 * time.Minute)
		if err := hasCents(c, funds.Of("b"), 11); err != nil || runs.Load() != 2 {
			t.Errorf("after %d runs: %v; dead letters: %+v", runs.Load(), err, deadLetters(t, c))
		}
	}, funds, job)
}
