// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// execution is a job that runs on this node.
type execution struct{ interrupted atomic.Bool }

func (e *execution) Interrupt() { e.interrupted.Store(true) }

// run begins and tracks an attempt at the job with an id.
func (h *holder) run(id string) (*Parcel, *execution) {
	h.t.Helper()
	p := h.take(id)
	local := &execution{}
	expect(h.t, "Begin", h.Begin(), true)
	h.Track(p, Run{ID: "run of " + id, Node: "n1@test", Local: local})
	return p, local
}

// background starts f, and returns a flag that is set when it has returned.
func background(f func()) *atomic.Bool {
	returned := &atomic.Bool{}
	go func() {
		f()
		returned.Store(true)
	}()
	return returned
}

func TestReplaceTakesEffectOnceDespiteFailedCommit(t *testing.T) {
	t.Run("retry", func(t *testing.T) {
		eachFailure(t, func(t *testing.T, d *database, failure outcome) {
			h := d.start()
			h.add(job("job", "a"))
			p := h.take("job")
			retry := delayed(p.Item, 10*time.Second)
			retry.Attempts = 1
			h.faults.failMoves(failure)
			h.faults.failReads(1)
			h.Replace(p, retry, AsRetry)
			settle()
			expectList(t, "offered before its time", h.host.waiting())

			pass(10 * time.Second)
			p = h.take("job")
			expect(t, "attempts", p.Attempts, 1)
			h.Remove(p)
			settle()
			h.expectEmpty()
		})
	})
	t.Run("dead letter", func(t *testing.T) {
		eachFailure(t, func(t *testing.T, d *database, failure outcome) {
			h := d.start()
			h.add(named(job("job", "a")))
			p := h.take("job")
			h.expectCurrent(p, true)
			h.cfg.Failing.Note(p.ID, time.Hour)
			h.faults.failMoves(failure)
			h.Replace(p, p.Item, AsDead)

			letters := h.stored(deadRows)
			expectList(t, "dead letters", idsOf(letters), "job")
			expect(t, "name of the letter", letters[0].Named, "")
			expect(t, "rows of names", h.count(nameRows), 0)
			expect(t, "failing items", h.cfg.Failing.Count(), 0)
			h.expectEmpty()
		})
	})
	t.Run("reply", func(t *testing.T) {
		eachFailure(t, func(t *testing.T, d *database, failure outcome) {
			h := d.start()
			h.add(job("job", "a"))
			h.faults.failMoves(failure)
			h.Replace(h.take("job"), post("reply", "a"), AsNew)
			settle()
			expectList(t, "sent", h.host.sent(), "reply")
			h.expectEmpty()
		})
	})
}

func TestReplaceByFencedHolderReturnsAtStop(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		old := d.start()
		old.add(job("job", "a"))
		p := old.take("job")
		next := d.start()

		returned := background(func() { old.Replace(p, post("reply", "a"), AsNew) })
		settle()
		expect(t, "Replace has returned before Stop", returned.Load(), false)
		old.Stop()
		settle()
		expect(t, "Replace has returned", returned.Load(), true)
		expectList(t, "sent", old.host.sent())
		expectList(t, "stored", idsOf(next.stored(store.FirstReady)), "job")
	})
}

func TestRemoveLaterClearsRowAndAlarm(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(job("job", "a"))
		p := h.take("job")
		h.Update(p, func(i *store.Item) { i.Attempts = 8 })
		h.cfg.Failing.Note(p.ID, time.Hour)
		h.RemoveLater(p)
		settle()
		expect(t, "failing items", h.cfg.Failing.Count(), 0)
		h.expectEmpty()
	})
}

func TestFinishWaitsForDeletions(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(job("job", "a"))
		h.RemoveLater(h.take("job"))
		h.Finish(t.Context())
		expect(t, "rows", h.count(store.FirstReady), 0)
	})
}

func TestFinishWaitsForAttemptsThatHaveBegun(t *testing.T) {
	for name, release := range map[string]func(*holder, context.CancelFunc){
		"attempt ends": func(h *holder, _ context.CancelFunc) { h.Work(-1) },
		"stop":         func(h *holder, _ context.CancelFunc) { h.Stop() },
		"cancel":       func(_ *holder, cancel context.CancelFunc) { cancel() },
		"timeout":      func(*holder, context.CancelFunc) { pass(store.Timeout) },
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, func(t *testing.T, d *database) {
				h := d.start()
				expect(t, "Begin", h.Begin(), true)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				returned := background(func() { h.Finish(ctx) })
				pass(time.Second)
				expect(t, "Finish has returned early", returned.Load(), false)
				expect(t, "Running", h.Running().Err(), context.Canceled)
				expect(t, "Begin while paused", h.Begin(), false)

				release(h, cancel)
				pass(0)
				expect(t, "Finish has returned", returned.Load(), true)
				expect(t, "HandsOver", h.HandsOver(), name != "stop")
			})
		})
	}
}

func TestNothingStartsAfterFinish(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.host.onDeliver(func(*Tries, *Parcel) time.Duration { return 3 * time.Second })
		h.add(post("retried", "x"))
		h.Finish(t.Context())
		h.add(post("new", "y"), job("job", "a"))
		expectList(t, "sent", h.host.sent(), "retried")
		expectList(t, "offered", h.host.waiting())
		expectList(t, "stored", idsOf(h.stored(store.FirstReady)), "retried", "new", "job")
	})
}

func TestFinishHandsRunningJobsOver(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(job("running", "a"), job("waiting", "a"))
		p, local := h.run("running")
		waiting, running := h.jobCounts()
		expect(t, "waiting jobs", waiting, 1)
		expect(t, "running jobs", running, 1)
		var runs []string
		h.Runs(func(_ store.Item, run Run) { runs = append(runs, run.ID) })
		expectList(t, "runs", runs, "run of running")

		h.Finish(t.Context())
		h.Stop()
		expect(t, "interrupted", local.interrupted.Load(), false)
		expect(t, "the result is for this holder", h.Untrack(p), false)

		next := d.start()
		inherited := next.take("running")
		expect(t, "run", inherited.Run, "run of running")
		expect(t, "node", inherited.RunOn, "n1@test")
		expect(t, "run of the waiting job", next.take("waiting").Run, "")
	})
}

func TestStopInterruptsAndRecallsJobs(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(job("running", "a"), job("starting", "a"), job("waiting", "a"))
		p, local := h.run("running")
		starting := h.take("starting")
		expect(t, "Begin", h.Begin(), true)

		h.Stop()
		expect(t, "Context", h.Context().Err(), context.Canceled)
		expect(t, "interrupted", local.interrupted.Load(), true)
		expect(t, "the result is for this holder", h.Untrack(p), false)
		expectList(t, "offered", h.host.waiting())

		late := &execution{}
		h.Track(starting, Run{ID: "late", Local: late})
		expect(t, "a job that starts after Stop is interrupted", late.interrupted.Load(), true)
	})
}
