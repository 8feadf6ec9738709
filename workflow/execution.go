// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// An execution is one attempt at the job of a run. It loads the journal, and calls the function until that returns or
// all of its branches wait. The result of a step is committed before anything else can have an effect: together with
// the start of the next step, or with the end of the job.
//
// When the function has failed, a further execution calls it only to find the functions that undo its steps. No new
// step runs then: one that a deploy has added returns a zero value. Undoing uses only stored arguments.
type execution struct {
	ctx    context.Context
	life   context.Context // for commits: outlasts ctx, but not the node
	ticket ticket

	mu lock // is held during a commit
	journal
	steps   map[string]entry
	size    int      // of steps
	pending []string // steps with changes to commit
	seen    map[string]bool
	undos   map[string]func(*Run, entry) // nil until the function has reached the step

	// Why a branch has stopped. After a problem or an error, all do.
	waiting bool
	problem string
	err     error // the job must be repeated
	broken  bool  // a commit has failed, so no other may follow

	refusals atomic.Int32 // steps that did not begin because the run is canceled
}

// lock is a mutex whose waiters, unlike those of sync.Mutex, let the virtual time of a test advance.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

// Run is the argument of a workflow's function. It belongs to one goroutine: see [Parallel].
type Run struct {
	x       *execution
	prefix  string
	stopped *atomic.Bool // deferred functions must not begin steps
	undoing bool
}

func execute(ctx context.Context, t ticket, function func(*Run) ([]byte, error)) error {
	j, err := banyan.Call(ctx, runs.Of(t.Key), load{t})
	if err != nil || !j.Valid {
		return place.RetryAfter(err, time.Second)
	}
	x := &execution{ctx: ctx, ticket: t, journal: j, steps: map[string]entry{}, seen: map[string]bool{}, undos: map[string]func(*Run, entry){}}
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		select {
		case <-banyan.NodeOf(ctx).Done():
			cancel()
		case <-life.Done():
		}
	})()
	x.mu, x.life = make(lock, 1), life
	for _, e := range j.Entries {
		if x.steps[e.Name], x.size = e, x.size+e.size(); e.Undo != nil {
			x.undos[e.Name] = nil
		}
	}
	last := commit{End: endReturn}
	x.branch(Run{}, func(r *Run) {
		var err error
		if last.Outcome.Value, err = function(r); err != nil {
			if x.canceled() && !errors.Is(err, ErrCanceled) {
				err = fmt.Errorf("%w: %v", ErrCanceled, err)
			}
			last.Outcome = failed(err)
		}
	})
	if j.Compensating {
		last = commit{End: endCompensated}
		x.branch(Run{undoing: true}, (*Run).compensate)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.err != nil:
		last = commit{}
	case x.problem != "":
		last = commit{End: endPark, Problem: x.problem}
	case x.waiting:
		last = commit{End: endWait}
	}
	x.commitLocked(last)
	err, x.err = x.err, context.Canceled // for goroutines that have kept a Run
	return place.RetryAfter(err, time.Second)
}

// branch runs f on a goroutine that steps may stop, and reports whether f has returned.
func (x *execution) branch(r Run, f func(*Run)) (returned bool) {
	r.x, r.stopped = x, new(atomic.Bool)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			switch cause := recover(); {
			case returned || r.stopped.Load() || r.searching():
			case cause == nil:
				x.setProblem("the function has called runtime.Goexit, or a branch of Parallel does not use its own Run")
			default:
				x.setProblem(x.panicked(cause).Error())
			}
		}()
		f(&r)
		returned = true
	}()
	<-done
	return returned && !r.stopped.Load()
}

func (x *execution) panicked(cause any) error { //lint:any of recover
	banyan.NodeOf(x.ctx).Logger().Error("workflow panicked", "run", x.ticket.Key, "panic", cause, "stack", string(debug.Stack()))
	return &banyan.PanicError{Value: fmt.Sprint(cause)}
}

// searching reports whether the function runs only to find out how to undo its steps.
func (r *Run) searching() bool { return r.x.Compensating && !r.undoing }

func (x *execution) locked(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f()
}

func (x *execution) canceled() (yes bool) {
	x.locked(func() { yes = x.Canceled })
	return yes
}

func (x *execution) setProblem(text string) {
	x.locked(func() { x.problem = cmp.Or(x.problem, shorten(text)) })
}

// stop, wait and park do not return.
func (r *Run) stop() {
	r.stopped.Store(true)
	runtime.Goexit()
}

func (r *Run) wait() {
	r.x.locked(func() { r.x.waiting = true })
	r.stop()
}

func (r *Run) park(format string, args ...any) { //lint:any as fmt.Sprintf
	r.x.setProblem(fmt.Sprintf(format, args...))
	r.stop()
}

// stopIfHalted stops the branch if the execution cannot continue.
func (r *Run) stopIfHalted() {
	x := r.x
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err = cmp.Or(x.err, x.ctx.Err()); x.err != nil || x.problem != "" || r.stopped.Load() {
		r.stop()
	}
}

// enter returns the entry of a step. A new one has no State, unless the step must not begin; it then has the outcome to
// return, and no Name.
func (r *Run) enter(name string, kind stepKind) entry {
	r.stopIfHalted()
	x := r.x
	name = r.prefix + name
	x.mu.Lock()
	e, exists := x.steps[name]
	twice, canceled, full := x.seen[name], x.Canceled, len(x.seen) >= maxSteps || x.size > maxJournal
	x.seen[name] = true
	x.mu.Unlock()
	switch {
	case r.searching() && (twice || full && !exists):
		r.stop()
	case twice && !canceled:
		r.park("two steps have the name %q: rename one, or use Run.Scope in a loop", name)
	case exists && !twice && e.Kind != kind:
		r.park("step %q was a %s and is now a %s: give the new one another name", name, e.Kind, kind)
	case exists && !twice:
		return e
	case r.searching():
		return entry{State: stepDone}
	case r.undoing:
	case canceled:
		if x.refusals.Add(1) > maxSteps {
			r.park("the function ignores ErrCanceled in a loop: return it")
		}
		return entry{State: stepFailed, Outcome: failed(ErrCanceled)}
	case name == "" || len(name) > maxName || strings.HasSuffix(name, undoSuffix):
		r.park("invalid step name %.50q: use 1 to %d bytes that do not end in %q", name, maxName, undoSuffix)
	case full:
		r.park("step %q exceeds the limit of %d steps or %d MiB: continue in a child or a new run", name, maxSteps, maxJournal>>20)
	}
	return entry{Name: name, Kind: kind, Started: now(), Since: now()}
}

// put changes an entry with the next commit.
func (x *execution) put(e entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if old, ok := x.steps[e.Name]; ok {
		e.Number, x.size = old.Number, x.size-old.size()
	} else {
		e.Number = len(x.steps)
	}
	x.steps[e.Name], x.size = e, x.size+e.size()
	x.pending = append(slices.DeleteFunc(x.pending, func(name string) bool { return name == e.Name }), e.Name)
}

func (x *execution) commit() { x.locked(func() { x.commitLocked(commit{}) }) }

// commitLocked commits the pending entries, the last of them with m. It does so even while the node drains.
func (x *execution) commitLocked(m commit) {
	for !x.broken && (len(x.pending) > 0 || m.End != "") {
		var part commit
		var entries []entry
		for size := 0; len(x.pending) > 0 && size < maxBatch; x.pending = x.pending[1:] {
			e := x.steps[x.pending[0]]
			entries, size = append(entries, e), size+e.size()
		}
		if len(x.pending) == 0 {
			part, m = m, commit{}
		}
		part.Ticket, part.Commits, part.Entries = x.ticket, x.Commits, entries
		canceled, err := banyan.Call(x.life, runs.Of(x.ticket.Key), part, banyan.Timeout(30*time.Second))
		x.Commits, x.Canceled, x.err, x.broken = x.Commits+1, x.Canceled || canceled, cmp.Or(err, x.err), err != nil
	}
}

// id identifies a step among those of all runs.
func (x *execution) id(e entry) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", x.ticket.Key, x.ticket.Nonce, e.Name, e.Round))
	return fmt.Sprintf("%x", sum[:16])
}

const undoSuffix = " (undo)"

// compensate undoes the steps that have succeeded, the last one first.
func (r *Run) compensate() {
	r.stopIfHalted()
	r.x.mu.Lock()
	steps, undos, waiting := maps.Clone(r.x.steps), maps.Clone(r.x.undos), r.x.waiting
	r.x.mu.Unlock()
	if waiting {
		r.stop()
	}
	// An entry without an Order has not finished, or has only just.
	latestFirst := func(a, b entry) int { return cmp.Compare(uint(b.Order-1), uint(a.Order-1)) }
	for _, e := range slices.SortedFunc(maps.Values(steps), latestFirst) {
		hasEffect := e.State == stepDone || !e.finished() && (e.inDoubt() || e.State == stepRunning)
		switch {
		case e.Kind == kindChild && !e.finished():
			r.wait()
		case e.Undo == nil || !hasEffect || steps[e.Name+undoSuffix].State == stepDone:
		case undos[e.Name] == nil:
			r.park("step %q must be undone, but this build does not reach it with its Undo: keep it under Run.Has", e.Name)
		default:
			undos[e.Name](r, e)
		}
	}
}

func encode[T any](r *Run, what string, v T) []byte {
	data, err := encodeValue(v)
	if err != nil {
		r.park("%s cannot be stored: %v", what, err)
	}
	return data
}

func decode[T any](r *Run, what string, data []byte) T {
	v, err := place.Decode[T](data)
	if err != nil {
		r.park("%s does not fit its type in this build; restore the type, or use a new name: %v", what, err)
	}
	return v
}
