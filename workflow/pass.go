// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
)

// mode says why the function is called.
type mode uint8

const (
	forward mode = iota
	// In a search, the function runs only to pass the undos of its steps, and no new step begins.
	//
	// searchReplay takes the path that the function has taken. A new step returns ErrCanceled if a cancellation has
	// refused it, and otherwise ends its branch. Unless the code has changed, this finds all undos.
	searchReplay
	// In searchPastNew, a new step returns a zero value while an undo is missing, so that the function gets past a step
	// that a deploy has added.
	searchPastNew
	// In searchPastFailed, so does a step that has failed. A deploy may have added it before those that had succeeded.
	searchPastFailed
	// undoing does not call the function, but the undos that a search has found.
	undoing
)

// pass is one call of the function, or the run of the undos.
type pass struct {
	mode     mode
	branches *branches

	mu   sync.Mutex // a leaf
	seen map[string]bool
	// These are for late_step.go. unreached has the stored steps that are not in seen.
	unreached      map[string]storedStep
	enclosing      []span // of the steps that were replayed since the last check
	asked          map[string]bool
	trustsBranches bool

	refusals int
	over     bool // a goroutine that has outlived the pass must begin no step
}

const (
	// stallCheck is how often a function that runs no step must reach one.
	stallCheck = time.Minute
	maxStalls  = 10
)

// call runs f in a pass of its own. The result is zero unless f has returned.
func (x *execution) call(m mode, f func(*Run) outcome) outcome {
	p := &pass{mode: m, branches: newBranches(x), seen: map[string]bool{}, asked: map[string]bool{}}
	p.unreached = x.journal.storedSteps()
	defer p.end()
	r := Run{x: x, pass: p, replayed: new(atomic.Int64)}
	done := make(chan struct{})
	var result outcome
	go r.branch(func(r *Run) { result = f(r) }, func(bool) { close(done) })

	check := time.NewTicker(stallCheck)
	defer check.Stop()
	stalls, entered := 0, x.entered.Load()
	for stalls < maxStalls {
		select {
		case <-done:
			return result
		case <-check.C:
		}
		if n := x.entered.Load(); n != entered || x.attempts.Load() > 0 {
			stalls, entered = 0, n
			continue
		}
		stalls++
		p.branches.stopWaiting() // one of them may hold a lock that another needs
	}
	r.noteFault(fmt.Sprintf("the function has not reached a step for %v: put what it waits for into one", maxStalls*stallCheck))
	return outcome{}
}

func (p *pass) end() {
	p.mu.Lock()
	p.over = true
	p.mu.Unlock()
	p.branches.close()
}

func (p *pass) isOver() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.over
}

// see records that the function has reached a step. It returns how many came before, and whether this was one.
func (p *pass) see(name string) (before int, twice bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, twice = len(p.seen), p.seen[name]
	p.seen[name] = true
	delete(p.unreached, name)
	return before, twice
}

// refuse counts a step that does not begin because the run is canceled.
func (p *pass) refuse() (total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusals++
	return p.refusals
}

// branch calls f with a copy of r. It needs a goroutine of its own, which a step may stop. It calls ended in any case.
func (r Run) branch(f func(*Run), ended func(returned bool)) {
	nested := r.inStep != nil && r.inStep.Load()
	r.stopped = new(atomic.Bool)
	r.inStep = new(atomic.Bool)
	r.inStep.Store(nested)
	returned := false
	defer func() {
		switch cause := recover(); {
		case returned, r.stopped.Load():
		case cause == nil:
			r.noteFault("the function has called runtime.Goexit, or a branch of Parallel does not use its own Run")
		case r.searching(): // a zero value may have caused it
		default:
			r.x.logPanic(guard.Text(cause), string(debug.Stack()))
			r.noteFault("panic: " + guard.Text(cause))
		}
		ended(returned && !r.stopped.Load())
	}()
	f(&r)
	returned = true
}

func (x *execution) logPanic(value, stack string) {
	x.logger().Error("workflow panicked", "run", x.ticket.Key, "panic", value, "stack", stack)
}
