// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An attempt at a job costs no commit before its result, except for its trail, and that it is noted in the job's row:
//
//   - before it starts, if the job was left by an earlier holder, whom it may have killed;
//   - when it has been running on a worker for a moment;
//   - when the shard moves.
//
// A holder that finds such a note asks that node for the result. If the node has none, it has died.

const (
	// firstWait is how long a job on a worker may take without being noted.
	firstWait = 20 * time.Millisecond
	pollWait  = 10 * time.Second
	// workersBusy is the longest pause after all workers have refused a job.
	workersBusy = 250 * time.Millisecond
)

// attempt runs a job, or waits for the attempt that its row names, and records the result. It calls started when
// the function is being called.
func (r *jobRunner) attempt(p dueJob, started func()) {
	if p.step != nil {
		p.step.hold(p, started)
		return
	}
	c := p.c
	if !c.Begin() {
		return
	}
	run := queue.Run{ID: p.Run, Node: banyan.Atom(p.RunOn), Began: time.Now()}
	// The attempt that the row names may still be running, or have a result. A new one would repeat the job.
	if run.ID != "" {
		r.checkInherited(p, run)
		if !r.followElsewhere(p) {
			r.follow(p, run)
		}
		return
	}
	run.ID, run.Node = fmt.Sprintf("%016x", rand.Uint64()), c.p.node.Name()
	switch {
	case !r.prepare(p):
	case r.isOverdue(&p.Item):
		r.record(p, jobResult{State: runExpired})
	case r.offerElsewhere(p, run, started):
		return
	case r.t == nil:
		r.record(p, jobResult{State: runFailed, Setback: setbackOf(errUndeclaredJob(r.o))})
	case r.remote():
		r.offer(p, run, r.currentWorkers(), started)
		return
	default:
		if e := r.o.executor.reserve(run.ID, r.t); e != nil {
			r.runHere(p, run, e, started)
			return
		}
		r.requeue(p, retry.Jitter(workersBusy, run.ID, 0))
	}
	c.Work(-1)
}

// prepare reads the argument of a job, and reports whether this holder may continue with it. If not, the job has been
// removed, requeued or left to the next holder.
func (r *jobRunner) prepare(p dueJob) bool {
	c := p.c
	current, err := c.IsCurrent(p.Parcel)
	if current {
		err = c.ReadBody(p.Parcel)
	}
	c.p.step("before job", p.From)
	switch {
	case c.Context().Err() != nil || !c.t.valid():
	case err != nil:
		r.requeue(p, pace.ScanRetry)
	case !current:
		c.Remove(p.Parcel)
	default:
		return true
	}
	return false
}

func (r *jobRunner) requeue(p dueJob, after time.Duration) {
	if p.step == nil {
		p.c.DropBody(p.Parcel)
	}
	time.AfterFunc(after, func() { r.add(p) })
}

func (r *jobRunner) runHere(p dueJob, run queue.Run, e *execution, started func()) {
	c, x := p.c, r.o.executor
	run.Local = e
	e.saveHere = func(trail []byte) error { return c.SaveTrail(p.Parcel, trail) }
	if _, err := p.beginOccurrence(); err != nil {
		e.Interrupt()
	}
	if p.Inherited || p.Deaths > 0 {
		// Without the note, the job could kill this node and the death would not be counted.
		if c.Note(p.Parcel, run.ID, run.Node) != nil {
			e.Interrupt()
		}
	}
	item := p.Item
	c.Track(p.Parcel, run)
	defer r.whenStarted(run, started)()
	x.run(e, item, c.answerable(), func() {
		c.p.step("after job", p.From)
		if r.finish(p, run, e.result) || !c.HandsOver() {
			x.forget(e, 0)
		} else {
			x.forget(e, keepResult) // the next holder fetches the result
		}
	})
}

// offer starts a job on a worker that has capacity. It reorders workers.
func (r *jobRunner) offer(p dueJob, run queue.Run, workers []banyan.Atom, started func()) {
	c, item := p.c, p.Item
	if p.Inherited { // it may have killed its last holder, which countCrash has not seen
		c.Update(p.Parcel, func(i *store.Item) { i.Deaths = max(i.Deaths, 1) })
	}
	rand.Shuffle(len(workers), func(i, j int) { workers[i], workers[j] = workers[j], workers[i] })
	doubt := p.Doubt
	var begun bool
	if len(workers) > 0 {
		var err error
		begun, err = p.beginOccurrence()
		if err != nil {
			workers = nil
		}
	}
	for _, run.Node = range workers {
		// A job that kills this node leaves no holder to note it afterwards, so here it is noted first.
		if here := run.Node == c.p.node.Name(); here && r.t != nil && (p.Inherited || p.Deaths > 0) &&
			(!r.o.executor.hasCapacity(r.t) || c.Note(p.Parcel, run.ID, run.Node) != nil) {
			continue
		}
		start := runJob{Run: run.ID, Item: &item, Answerable: c.answerable(), Wait: firstWait, Unsaved: true}
		result, err := banyan.Call(r.o.context, At(run.Node).at, start)
		// After any other error the job may be running on that worker, so no other may be offered it.
		if errors.Is(err, banyan.ErrNotDelivered) || err == nil && result.State == runRefused {
			continue
		}
		r.refusals.Store(0)
		if err == nil && result.State != runRunning {
			started()
			r.record(p, result)
			c.Work(-1)
			r.outwait(run, result)
			return
		}
		wait := r.whenStarted(run, started)
		if p.Run != run.ID {
			_ = c.Note(p.Parcel, run.ID, run.Node) // without the note, a crash of this node repeats the job
		}
		r.follow(p, run)
		wait()
		return
	}
	if begun {
		_ = p.storeDoubt(doubt) // otherwise the next holder runs one more occurrence
	}
	if p.Run != "" { // it never started
		_ = c.Note(p.Parcel, "", "") // if the note stays, it costs the job one death
	}
	c.DropBody(p.Parcel)
	c.Work(-1)
	if backoff.Sleep(c.Context(), retry.Jitter(backoff.Nth(int(r.refusals.Add(1))-1, firstWait, workersBusy), run.ID, 0)) {
		r.add(p)
	}
}

// whenStarted calls started when an execution has used its permit of a Rate. The job of a workflow does so only with
// its first step, before which it loads and updates its run. Call wait when the execution has ended.
func (r *jobRunner) whenStarted(run queue.Run, started func()) (wait func()) {
	if !r.d.job.runsSteps || r.d.job.limits.Starts == 0 {
		started()
		return func() {}
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if e, local := run.Local.(*execution); local {
			_ = e.stepped.Wait(r.o.life) // the node may be stopping
		} else {
			r.await(run, runJob{Stepped: true, Unsaved: true}) // the worker must not take the trail for stored
		}
		started()
	})
	return watcher.Wait
}

// follow waits for an execution on any node, and records its result.
func (r *jobRunner) follow(p dueJob, run queue.Run) {
	p.c.Track(p.Parcel, run)
	result := r.await(run, runJob{Unsaved: true})
	for result.State == runRunning { // the job waits for its trail to be stored
		unsaved := p.c.SaveTrail(p.Parcel, result.Trail) != nil
		if unsaved {
			backoff.Sleep(r.o.life, pace.ScanRetry)
		}
		result = r.await(run, runJob{Unsaved: unsaved})
	}
	r.finish(p, run, result)
	r.outwait(run, result)
}

// outwait keeps the permit of a job until its function has returned.
func (r *jobRunner) outwait(run queue.Run, result jobResult) {
	if result.Stuck {
		r.await(run, runJob{Returned: true})
	}
}

// await waits for an execution on any node. It does so even if the shard has left, because the job holds a permit.
func (r *jobRunner) await(run queue.Run, poll runJob) jobResult {
	o := r.o
	poll.Run, poll.Wait = run.ID, pollWait
	if poll.Returned && r.running != nil {
		poll.Wait = stuckPoll / 2
	}
	for failures := 0; ; {
		result, err := banyan.Call(o.context, At(run.Node).at, poll, banyan.Timeout(pollWait+store.Timeout))
		if err == nil && (result.State != runRunning || len(result.Trail) > 0) {
			return result
		} else if err == nil {
			failures = 0
			continue
		}
		member, known := o.p.cluster.Member(run.Node)
		failures++
		if member.State == cluster.Left { // a graceful stop is not a death
			return jobResult{State: runInterrupted}
		}
		if !known && failures > 3 || member.State.Over() || member.Reach >= cluster.Unreachable || failures > 30 {
			return jobResult{State: runUnknown}
		}
		if !backoff.Sleep(o.life, backoff.Nth(failures-1, retry.FirstPause, time.Second)) {
			return jobResult{State: runInterrupted}
		}
	}
}

// finish ends a tracked attempt, and reports whether this holder has recorded its result.
func (r *jobRunner) finish(p dueJob, run queue.Run, result jobResult) bool {
	if !p.c.Untrack(p.Parcel) {
		return false
	}
	defer p.c.Work(-1)
	if result.State == runUnknown {
		p.c.Revoke(p.Name, run) // the node may only be cut off, and no cancellation could find the execution later
		logqueue.Of(r.o.p.node).Warn("node died while it ran a job", append(attrsOf(p.Item), "ran_on", run.Node, "deaths", p.Deaths+1)...)
	}
	r.record(p, result)
	return true
}

// record commits the result of an attempt.
func (r *jobRunner) record(p dueJob, result jobResult) {
	c, item := p.c, p.Item
	item.Run, item.RunOn = "", ""
	if len(result.Trail) > 0 {
		item.Trail = result.Trail
	}
	if len(result.Added) > 0 {
		item.Added = result.Added
	}
	item.Doubt = r.doubtAfter(p, result)
	var wait time.Duration
	var dead bool
	switch result.State {
	case runSucceeded:
		r.o.ran.Add(1)
		if result.Reply != nil {
			c.Replace(p.Parcel, c.toSender(item, *result.Reply), queue.AsNew)
		} else if r.d.job.runsSteps {
			c.RemoveLater(p.Parcel)
		} else {
			c.Remove(p.Parcel)
		}
		return
	case runFailed:
		item.ErrorCode = result.ErrorCode
		item.ErrorLeaves = result.ErrorLeaves
		wait, dead = r.countSetback(c, &item, result)
	case runUnknown:
		item.ErrorCode = ""
		item.ErrorLeaves = nil
		wait, dead = r.countCrash(c, &item)
	case runInterrupted: // it is due again immediately
		if result.Yielded { // any other interruption proves nothing
			item.Deaths = 0
		}
	}
	switch {
	case dead:
		r.giveUp(p, item, reportedError(item, result), result.Held)
	case result.State == runExpired || r.isOverdue(&item):
		expired := internals{}.Expired(item.Error, item.ErrorCode, item.Doubt == store.InDoubt)
		item.Error = shortErrorText(expired.Error())
		item.Failed = c.p.clock.Now().UnixMicro()
		r.giveUp(p, item, errclass.Also(expired, errclass.Leaves(item.ErrorLeaves)), false)
	default:
		item.Due = store.Earlier(storedTime(c.p.clock.Now().Add(wait)), r.d.deadlineOf(&item))
		c.Replace(p.Parcel, item, queue.AsRetry)
	}
}

// countSetback is courier.failed for a job whose function has returned an error.
func (r *jobRunner) countSetback(c *courier, item *store.Item, result jobResult) (wait time.Duration, dead bool) {
	s := result.Setback
	if s.Polls() {
		if !result.Idle { // a restored job may poll more or less often before it adds its work
			item.Rounds++
		}
		item.Added = nil
		item.Trail = calltrail.NextRound(item.Trail)
	}
	// The next round is new work, with all its attempts. The job of a run polls without having made progress.
	if s.Polls() && !r.d.job.runsSteps {
		item.SetHistory(retry.History{})
		r.o.failing.Forget(item.ID)
	}
	if s.Waits() && !s.Blocked { // it has passed on the delay of a callee, and is listed as waiting too
		s.Blocked = true
		s.NotNow = true
	}
	return c.failed(item, s, r.d)
}

// countCrash is courier.failed for a job whose node has died.
func (r *jobRunner) countCrash(c *courier, item *store.Item) (wait time.Duration, dead bool) {
	if !r.remote() {
		return c.failed(item, retry.Crash, r.d)
	}
	// A holder sees even the first crash of a worker. The row includes that one, but no other work counts it.
	if item.Deaths > 0 {
		item.Deaths--
		wait, dead = c.failed(item, retry.Crash, r.d)
	}
	item.Deaths++
	return wait, dead
}

func (e *execution) Interrupt() { e.cancel(errInterrupted) }
