// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An attempt at a job costs no commit before its result, except that it is noted in the job's row:
//
//   - before it starts, if the job was left by an earlier holder, whom it may have killed;
//   - when it has been running on a worker for a moment;
//   - when the shard moves.
//
// A holder that finds such a note asks that node for the result. If the node has none, it has died.

// jobRun is an attempt that is under way.
type jobRun struct {
	id    string
	node  banyan.Atom
	began time.Time
	local *execution // nil on another node
}

const (
	// firstWait is how long a job on a worker may take without being noted.
	firstWait = 20 * time.Millisecond
	pollWait  = 10 * time.Second
	// workersBusy is the longest pause after all workers have refused a job.
	workersBusy = 250 * time.Millisecond
)

// attempt runs a job, or waits for the attempt that its row names, and records the result. It calls started when
// the function is being called.
func (r *jobRunner) attempt(p *parcel, started func()) {
	c := p.c
	if !c.begin() {
		return
	}
	run := jobRun{id: p.Run, node: banyan.Atom(p.RunOn), began: time.Now()}
	if run.id != "" {
		r.follow(p, run)
		return
	}
	current, err := c.isCurrent(p)
	run.id, run.node = fmt.Sprintf("%016x", rand.Uint64()), c.p.node.Name()
	switch c.p.step("before job", p.From); {
	case c.ctx.Err() != nil || !c.t.valid():
	case err != nil:
		r.requeue(p, scanRetry)
	case !current:
		c.remove(p)
	case r.t == nil:
		r.record(p, jobResult{State: runFailed, Setback: setbackOf(errUndeclaredJob(r.o))})
	case r.remote():
		r.offer(p, run, started)
		return
	default:
		if run.local = r.o.executor.reserve(run.id, r.t, r.deaths(p.Item) > 0); run.local != nil {
			r.runHere(p, run, started)
			return
		}
		r.requeue(p, jitter(suspectRetry, run.id, 0))
	}
	c.work(-1)
}

// deaths returns the number that is compared with maxDeaths. A holder sees even the first death of a worker.
func (r *jobRunner) deaths(i store.Item) int {
	if r.remote() {
		return i.Deaths - 1
	}
	return i.Deaths
}

func (r *jobRunner) requeue(p *parcel, after time.Duration) {
	time.AfterFunc(after, func() { r.add(p) })
}

func (r *jobRunner) runHere(p *parcel, run jobRun, started func()) {
	c, x, e := p.c, r.o.executor, run.local
	if (p.inherited || p.Deaths > 0) && c.note(p, run.id, run.node) != nil {
		e.cancel(errInterrupted)
	}
	item := p.Item
	c.track(p, run)
	started()
	x.run(e, item, c.answerable(), func() {
		c.p.step("after job", p.From)
		if r.finish(p, run, e.result) || !c.handsOver() {
			x.forget(e, 0)
		} else {
			x.forget(e, keepResult)
		}
	})
}

// offer starts a job on a worker that has capacity.
func (r *jobRunner) offer(p *parcel, run jobRun, started func()) {
	c, item := p.c, p.Item
	for _, run.node = range r.shuffledWorkers() {
		if here := run.node == c.p.node.Name(); here && (p.inherited || p.Deaths > 0) &&
			(!r.o.executor.hasCapacity(r.t, r.deaths(item) > 0) || c.note(p, run.id, run.node) != nil) {
			continue
		}
		result, err := banyan.Call(r.o.context, At(run.node).at, runJob{run.id, &item, c.answerable(), r.deaths(item) > 0, firstWait, false})
		if errors.Is(err, banyan.ErrNotDelivered) || err == nil && result.State == runRefused {
			continue
		}
		r.refusals.Store(0)
		if started(); err == nil && result.State != runRunning {
			r.record(p, result)
			c.work(-1)
			r.outwait(run, result)
			return
		}
		if p.Run != run.id {
			_ = c.note(p, run.id, run.node) // without the note, a crash of this node repeats the job
		}
		r.follow(p, run)
		return
	}
	if p.Run != "" { // it never started
		_ = c.note(p, "", "") // if the note stays, it costs the job one death
	}
	c.work(-1)
	if r.deaths(item) > 0 {
		r.requeue(p, jitter(suspectRetry, run.id, 0))
	} else if sleep(c.ctx, jitter(backoff(int(r.refusals.Add(1)), firstWait, workersBusy), run.id, 0)) {
		r.add(p)
	}
}

// follow waits for an execution on any node, and records its result.
func (r *jobRunner) follow(p *parcel, run jobRun) {
	p.c.track(p, run)
	result := r.await(run, false)
	r.finish(p, run, result)
	r.outwait(run, result)
}

// outwait keeps the permit of a job until its function has returned.
func (r *jobRunner) outwait(run jobRun, result jobResult) {
	if result.Stuck {
		r.await(run, true)
	}
}

// await waits for an execution on any node. It does so even if the shard has left, because the job holds a permit.
func (r *jobRunner) await(run jobRun, returned bool) jobResult {
	o := r.o
	for failures := 0; ; {
		result, err := banyan.Call(o.context, At(run.node).at, runJob{Run: run.id, Wait: pollWait, Returned: returned}, banyan.Timeout(pollWait+store.Timeout))
		if err == nil && result.State != runRunning {
			return result
		} else if err == nil {
			failures = 0
			continue
		}
		member, known := o.p.cluster.Member(run.node)
		if failures++; member.State == cluster.Left {
			return jobResult{State: runInterrupted}
		}
		if !known && failures > 3 || member.State.Over() || member.Reach >= cluster.Unreachable || failures > 30 {
			return jobResult{State: runUnknown}
		}
		if !sleep(o.life, backoff(failures, firstItemRetry, time.Second)) {
			return jobResult{State: runInterrupted}
		}
	}
}

// finish ends a tracked attempt, and reports whether this holder has recorded its result.
func (r *jobRunner) finish(p *parcel, run jobRun, result jobResult) bool {
	if !p.c.untrack(p) {
		return false
	}
	defer p.c.work(-1)
	if result.State == runUnknown {
		r.o.p.node.Logger().Warn("node died while it ran a job", append(attrsOf(p.Item), "ran_on", run.node, "deaths", p.Deaths+1)...)
	}
	r.record(p, result)
	return true
}

// record commits the result of an attempt.
func (r *jobRunner) record(p *parcel, result jobResult) {
	c, item := p.c, p.Item
	item.Run, item.RunOn = "", ""
	var wait time.Duration
	var dead bool
	switch result.State {
	case runSucceeded:
		if r.o.ran.Add(1); result.Reply != nil {
			c.replace(p, c.toSender(item, *result.Reply), asNew)
		} else {
			c.remove(p)
		}
		return
	case runFailed:
		item.Deaths = 0
		wait, dead = c.failed(&item, result.Setback, r.d)
	case runUnknown:
		if item.Deaths++; r.deaths(item) >= maxDeaths {
			wait, dead = c.failed(&item, setbackOf(errKillsNodes), r.d)
		}
	}
	if !dead {
		item.Due = storedTime(c.p.clock.Now().Add(wait))
		c.replace(p, item, asRetry)
		return
	}
	if current, err := c.isCurrent(p); err == nil && !current {
		c.remove(p)
		return
	}
	if report := r.d.job.onFailure; report != nil && c.answerable() {
		m, err := report(carry.Set(item.Carried).Into(context.Background()), item.Data, errors.New(item.Error))
		if err == nil {
			c.p.node.Logger().Warn("job failed for good, reporting to its sender", append(attrsOf(item), "error", item.Error)...)
			c.replace(p, c.toSender(item, m), asNew)
			return
		}
		item.Error += "; OnFailure failed: " + setbackOf(err).Text
	}
	c.replace(p, item, asDead)
}

// begin counts an attempt that finish waits for, unless the courier is paused.
func (c *courier) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == courierRunning {
		c.busy++
	}
	return c.phase == courierRunning
}

// track registers an attempt that has begun. finish does not wait for it from now on.
func (c *courier) track(p *parcel, run jobRun) {
	c.mu.Lock()
	c.runs[p] = run
	lost := c.ctx.Err() != nil && c.phase != courierHandedOver
	c.mu.Unlock()
	if lost && run.local != nil {
		run.local.cancel(errInterrupted)
	}
	c.work(-1)
}

// untrack is the reverse of track. It returns false if the result is for the next holder to record.
func (c *courier) untrack(p *parcel) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.runs, p)
	mine := c.phase != courierHandedOver && c.ctx.Err() == nil
	if mine {
		c.busy++
	}
	return mine
}

func (c *courier) handsOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == courierHandedOver
}

// note stores in the row of an item which attempt is under way, with all else that has changed. The caller is counted
// in busy.
func (c *courier) note(p *parcel, run string, node banyan.Atom) error {
	c.mu.Lock()
	p.Run, p.RunOn = run, string(node)
	q := p.Queued
	c.mu.Unlock()
	return c.move(nil, []store.Queued{q})
}

// move is store.Shard.Move that waits.
func (c *courier) move(from []store.Key, to []store.Queued) error {
	result := make(chan error, 1)
	c.t.store.Move(from, to, func(err error) { result <- err })
	return <-result
}
