// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"maps"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

// A function that has not changed reaches all stored steps of a branch before it begins a new one there. So if the run
// has begun a step after the last one that the branch has replayed, and the pass has not reached it, the new step has
// been inserted or renamed. It would run in every old run, and a renamed one for the second time. The run is parked
// instead, unless the function has asked Run.Has about the new step or a later one.
//
// A step that has begun before the last replayed one has been removed or moved, which is harmless.
//
// Stored steps do not name their branch. In Parallel, a later step may be that of a branch which is still being
// replayed, so the check waits until the others have got as far as they can.

// maxReplayWait bounds that wait, because another branch may need a lock that this one holds. The step then begins.
const maxReplayWait = 5 * time.Second

// storedStep is the position of a step in its run: see entry.
type storedStep struct {
	number, order int
	started       int64
}

// storedSteps returns the steps that are not undos, by name.
func (j *journal) storedSteps() map[string]storedStep {
	j.mu.Lock()
	defer j.mu.Unlock()
	steps := make(map[string]storedStep, len(j.steps))
	for name, e := range j.steps {
		if !e.isUndo() {
			steps[name] = storedStep{e.Number, e.Order, e.Started}
		}
	}
	return steps
}

// noteReplayed records that the branch has reached a stored step.
func (r *Run) noteReplayed(e entry) {
	r.replayed.Store(int64(e.Number) + 1)
	if e.Kind != kindStep {
		return
	}
	r.pass.mu.Lock()
	defer r.pass.mu.Unlock()
	r.pass.enclosing = append(r.pass.enclosing, span{e.Number, e.Order, e.Finished, e.finished()})
}

// span is the extent of a stored Step, whose function may have begun other steps. A replay does not reach those.
type span struct {
	number, order int
	end           int64
	finished      bool
}

func (outer span) contains(s storedStep) bool {
	overlaps := !outer.finished || s.started < outer.end || s.order != 0 && s.order < outer.order
	return s.number > outer.number && overlaps
}

// noteAsked records a call of Has.
func (p *pass) noteAsked(name string, inBranch bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Names that the run does not have are not bounded by its steps.
	if _, stored := p.unreached[name]; stored || len(p.asked) < 4*maxSteps {
		p.asked[name] = true
	}
	// That branch may insert a step, and so reach its later ones late.
	p.trustsBranches = p.trustsBranches || inBranch
}

// laterStep returns the first step from a number on that the pass has not reached. It returns "" if there is none, or
// if the function has accounted for it before the new step of the given name.
func (p *pass) laterStep(name string, from int, inBranch bool) (later string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asked[name] || inBranch && p.trustsBranches {
		return ""
	}
	for _, outer := range p.enclosing {
		maps.DeleteFunc(p.unreached, func(_ string, s storedStep) bool { return outer.contains(s) })
	}
	p.enclosing = nil
	for step, s := range p.unreached {
		switch {
		case s.number < from:
		case p.asked[step]:
			return ""
		case later == "" || s.number < p.unreached[later].number:
			later = step
		}
	}
	return later
}

func (p *pass) trustBranches() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trustsBranches = true
}

// checkNotLate parks the run if a step that is about to begin has been inserted or renamed.
func (r *Run) checkNotLate(name string) {
	if r.x.journal.isCanceled() { // the function may leave its path, to react
		return
	}
	if r.inStep.Load() { // the function of a step need not do the same in each attempt
		return
	}
	laterStep := func() string { return r.pass.laterStep(name, int(r.replayed.Load()), r.group != nil) }
	if laterStep() == "" {
		return
	}
	if r.group != nil {
		if !r.pass.branches.awaitReplay(func() bool { return laterStep() == "" }) {
			r.pass.trustBranches()
		}
		r.stopIfHalted() // the others may have stopped early
	}
	if later := laterStep(); later != "" {
		r.fault("step %q is new, but the run has already begun the later step %q: if it was renamed, restore its name; "+
			"otherwise decide with Run.Has whether old runs take it", name, later)
	}
}

// awaitReplay waits until no other branch is replaying steps, or until done. It reports false if it gives up.
func (b *branches) awaitReplay(done func() bool) bool {
	b.addChecking(1)
	defer b.addChecking(-1)
	end := time.Now().Add(maxReplayWait)
	for pause := time.Millisecond; !done() && b.replaying(); pause = min(2*pause, 100*time.Millisecond) {
		if time.Now().After(end) || !backoff.Sleep(b.x.ctx, pause) {
			return false
		}
	}
	return true
}

func (b *branches) addChecking(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checking += n
}

// replaying reports whether a busy branch is neither in an attempt nor in awaitReplay.
func (b *branches) replaying() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.busy > b.checking+int(b.x.attempts.Load())
}
