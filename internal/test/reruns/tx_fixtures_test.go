// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/onenode"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// txWorld is a cluster with a table, a job type and a workflow.
type txWorld struct {
	t    *testing.T
	c    *servicetest.Cluster
	ctx  context.Context
	db   *db.DB
	rows *db.Table[string, int]
	log  onenode.Log

	note   *place.Job[string] // records its argument and its id
	urgent *place.Job[string] // likewise, with a deadline of a minute
	work   *place.Job[string] // calls body
	sum    *workflow.Workflow[int, int]
	body   func(context.Context) error

	mu  sync.Mutex
	ran map[string][]string // the ids, by argument
}

const addend workflow.Signal[int] = "addend"

func runTxWorld(t *testing.T, nodes int, f func(*txWorld)) {
	w := &txWorld{t: t, ran: map[string][]string{}}
	record := func(ctx context.Context, arg string) error {
		w.record(arg, place.JobID(ctx))
		return nil
	}
	w.note = place.Jobs("note", record, place.LimitBy(func(arg string) string { return arg }, 1))
	w.urgent = place.Jobs("urgent", record, place.Deadline(time.Minute))
	w.work = place.Jobs("work", func(ctx context.Context, _ string) error { return w.body(ctx) })
	w.sum = workflow.Define("sum", w.addUp)
	servicetest.RunService(t, nodes, func(c *servicetest.Cluster) {
		w.c, w.ctx = c, c.On(0)
		w.use(c.Service(0).DB)
		f(w)
	}, wallets, orders, w.note, w.urgent, w.work, w.sum, servicetest.FewShards(),
		service.With(banyan.WithLogger(slog.New(slog.NewTextHandler(&w.log, nil)))))
}

// addUp returns the sum of the signals before a zero. With a negative input it calls body in a step.
func (w *txWorld) addUp(r *workflow.Run, input int) (sum int, err error) {
	_, err = workflow.Step(r, "first", func(ctx context.Context, input int) (bool, error) {
		if input < 0 {
			return true, w.body(ctx)
		}
		w.record("step", workflow.StepID(ctx))
		return true, nil
	}, input)
	for name, n := "n", 1; err == nil && n != 0; name += "n" {
		n, err = workflow.Await(r.Scope(name), addend, 0)
		sum += n
	}
	return sum, err
}

func (w *txWorld) use(d *db.DB) {
	rows, err := db.NewTable[string, int](w.ctx, d, "rows")
	must(w.t, err)
	w.db, w.rows = d, rows
}

func (w *txWorld) record(arg, id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ran[arg] = append(w.ran[arg], id)
}

// expectRuns returns the sorted ids of the jobs with an argument, and forgets them.
func (w *txWorld) expectRuns(arg string, want int) []string {
	w.t.Helper()
	w.c.Pass(time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	ids := slices.Sorted(slices.Values(w.ran[arg]))
	delete(w.ran, arg)
	if len(ids) != want {
		w.t.Errorf("%q has run %d times, want %d", arg, len(ids), want)
	}
	return ids
}

func (w *txWorld) expectGifts(tag string, want int) {
	w.t.Helper()
	w.c.Pass(time.Second)
	expectAccount(w.t, w.ctx, wallets.Of("ann"), tag, Account{Cents: 10 * want, TopUps: want})
}

func (w *txWorld) expectLogged(text string, want int) {
	w.t.Helper()
	if got := w.log.Count(text); got != want {
		w.t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, w.log.String())
	}
}

func (w *txWorld) expect(got, want error) {
	w.t.Helper()
	if !errors.Is(got, want) {
		w.t.Errorf("got %v, want %v", got, want)
	}
}

func gift(ctx context.Context, tag string) error {
	return place.Post(ctx, wallets.Of("ann"), Gift{tag})
}

// both adds a post and a job.
func (w *txWorld) both(ctx context.Context, tag string) error {
	return errors.Join(gift(ctx, tag), w.note.Enqueue(ctx, tag))
}

func (w *txWorld) expectBoth(tag string, want int) []string {
	w.t.Helper()
	w.expectGifts(tag, want)
	return w.expectRuns(tag, want)
}

func (w *txWorld) increment(tx *db.Tx) error {
	n, err := w.rows.Get(tx, "n")
	return errors.Join(err, w.rows.Put(tx, "n", n+1))
}

// conflicting calls f in a transaction that conflicts twice, with a derived context that is canceled afterwards.
func (w *txWorld) conflicting(ctx context.Context, f func(context.Context) error) error {
	runs := 0
	err := w.db.Update(ctx, func(tx *db.Tx) error {
		if err := w.increment(tx); err != nil {
			return err
		}
		runs++
		if runs < 3 {
			other := make(chan error)
			go func() { other <- w.db.Update(w.ctx, w.increment) }()
			w.expect(<-other, nil)
		}
		ctx, cancel := context.WithCancel(tx.Context())
		defer cancel()
		return f(ctx)
	})
	if err == nil && runs < 3 {
		w.t.Errorf("the transaction has run only %d times", runs)
	}
	return err
}

// declined calls f in a transaction that then fails.
func (w *txWorld) declined(ctx context.Context, f func(context.Context) error) {
	w.t.Helper()
	w.expect(w.db.Update(ctx, func(tx *db.Tx) error {
		w.expect(f(tx.Context()), nil)
		return errDeclined
	}), errDeclined)
}

// onlyOnce calls f in a transaction that fails, and in one that commits after conflicts.
func (w *txWorld) onlyOnce(ctx context.Context, f func(context.Context) error) error {
	w.t.Helper()
	w.declined(ctx, f)
	return w.conflicting(ctx, f)
}

// tenAtOnce calls f in ten transactions that have all read the same row before any of them commits.
func (w *txWorld) tenAtOnce(ctx context.Context, f func(*db.Tx) error) {
	var read, done sync.WaitGroup
	read.Add(10)
	for range 10 {
		arrive := sync.OnceFunc(read.Done)
		done.Go(func() {
			w.expect(w.db.Update(ctx, func(tx *db.Tx) error {
				err := errors.Join(w.increment(tx), f(tx))
				arrive()
				read.Wait()
				return err
			}), nil)
		})
	}
	done.Wait()
}
