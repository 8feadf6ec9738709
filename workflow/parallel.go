// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
)

// Parallel runs the branches concurrently, waits for all of them, and returns their errors combined by
// [errors.Join]. Each branch must use the [Run] that is passed to it. Step names must be unique across all
// branches.
//
// If a branch returns an error, the waits of the other branches are interrupted as in a canceled run. Sleeps,
// waits for signals or retries, and steps that need a permit of a shared limit return an error that matches
// [ErrCanceled], and child runs are canceled. Parallel omits those errors from its result. Other steps still run.
// To let all branches finish, pass the result of [Run.WithoutCancel] as r, or have each branch record its error
// and return nil.
func Parallel(r *Run, branches ...func(*Run) error) error {
	r.stopIfHalted()
	if len(branches) == 0 {
		return nil
	}
	all := r.pass.branches
	inner := *r
	inner.group = all.fork(r.group, len(branches))

	errs := make([]error, len(branches))
	replayed := make([]atomic.Int64, len(branches))
	var stopped atomic.Bool
	var running sync.WaitGroup
	for i, f := range branches {
		run := func(r *Run) { errs[i] = f(r) }
		ended := func(returned bool) {
			if !returned {
				stopped.Store(true)
			}
			if returned && errs[i] != nil {
				all.fail(inner.group)
			}
			all.join(inner.group)
		}
		own := inner
		own.replayed = &replayed[i]
		own.replayed.Store(r.replayed.Load())
		running.Go(func() { own.branch(run, ended) })
	}
	running.Wait()
	for i := range replayed {
		r.replayed.Store(max(r.replayed.Load(), replayed[i].Load()))
	}
	if stopped.Load() {
		r.stop()
	}
	errs = omit(errs, siblingError{})
	if !r.x.journal.isCanceled() { // a child that is canceled for a failed branch returns this
		errs = omit(errs, ErrCanceled)
	}
	return errors.Join(errs...)
}

// omit removes the errors that match a consequence, unless none would be left.
func omit(errs []error, consequence error) []error {
	isConsequence := func(err error) bool { return err == nil || errors.Is(err, consequence) }
	if rest := slices.DeleteFunc(slices.Clone(errs), isConsequence); len(rest) > 0 {
		return rest
	}
	return errs
}

// branches tracks the goroutines of a pass. A branch whose step has to wait blocks for as long as another is busy, and
// continues when the entity has ended the wait. Once none is busy, all are suspended, so that the job can end.
type branches struct {
	x *execution

	mu sync.Mutex // taken before that of the journal
	// busy counts the branches that are neither blocked nor in Parallel.
	busy    int
	blocked map[string]blockedBranch // by the name of the step
	// checking counts the busy branches that are in awaitReplay.
	checking int
	// queued has the branches that wait for a permit. They count as busy.
	queued map[*queuedBranch]bool
	// suspended means that no branch may block any more.
	suspended bool
	// changed is signaled when the follower must commit and ask again. It is nil until that has started.
	changed       chan struct{}
	stopFollowing context.CancelFunc
	following     sync.WaitGroup
}

type blockedBranch struct {
	group   *group
	resumed chan bool
}

type queuedBranch struct {
	group  *group
	cancel context.CancelCauseFunc
}

// group is one call of Parallel. Its fields are guarded by branches.mu.
type group struct {
	outer   *group // or nil
	running int
	failed  bool
}

func (g *group) interrupted() bool {
	return g != nil && (g.failed || g.outer.interrupted())
}

func newBranches(x *execution) *branches { return &branches{x: x, busy: 1} }

// fork replaces the calling branch by n others.
func (b *branches) fork(outer *group, n int) *group {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy += n - 1
	return &group{outer: outer, running: n}
}

// join ends a branch. The caller of Parallel takes the place of the last.
func (b *branches) join(g *group) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.running--
	if g.running > 0 {
		b.pause()
	}
}

// fail interrupts the waits of a group and of those within it.
func (b *branches) fail(g *group) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if g.failed {
		return
	}
	g.failed = true
	for name, other := range b.blocked {
		if other.group.interrupted() {
			b.x.journal.interrupt(name)
		}
	}
	for other := range b.queued {
		if other.group.interrupted() {
			other.cancel(siblingError{})
		}
	}
	b.notify()
}

// untilFailed returns a context that is canceled with siblingError when the waits of a group are interrupted.
func (b *branches) untilFailed(ctx context.Context, g *group) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	branch := &queuedBranch{g, cancel}
	b.mu.Lock()
	defer b.mu.Unlock()
	if g.interrupted() {
		cancel(siblingError{})
	}
	if b.queued == nil {
		b.queued = map[*queuedBranch]bool{}
	}
	b.queued[branch] = true
	return ctx, func() {
		cancel(nil)
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.queued, branch)
	}
}

func (b *branches) interrupted(g *group) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return g.interrupted()
}

// block waits for the entity to end the wait of a step that has been put into the journal. It reports false if the
// branch must be suspended instead.
func (b *branches) block(name string, g *group) bool {
	resumed := make(chan bool, 1)
	b.mu.Lock()
	if g.interrupted() {
		b.x.journal.interrupt(name)
	}
	if b.blocked == nil {
		b.blocked = map[string]blockedBranch{}
	}
	b.blocked[name] = blockedBranch{g, resumed}
	b.pause()
	b.notify()
	b.mu.Unlock()
	return <-resumed
}

// pause counts a branch that is no longer busy. With mu held.
func (b *branches) pause() {
	b.busy--
	if b.busy == 0 || b.suspended {
		b.suspend()
	}
}

// suspend is called with mu held. It keeps the names, because a branch that is still busy may fail.
func (b *branches) suspend() {
	b.suspended = true
	for _, other := range b.blocked {
		select {
		case other.resumed <- false:
		default:
		}
	}
}

// stopWaiting suspends the blocked branches although others are busy.
func (b *branches) stopWaiting() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.blocked) > 0 {
		b.suspend()
	}
}

// resume continues the branches whose waits have ended.
func (b *branches) resume(news resumed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.suspended { // the entity adds another job for them
		return
	}
	b.x.journal.adopt(news)
	for _, e := range news.Entries {
		b.blocked[e.Name].resumed <- true
		delete(b.blocked, e.Name)
		b.busy++
	}
}

// notify starts or wakes the follower. With mu held.
func (b *branches) notify() {
	if b.suspended || len(b.blocked) == 0 {
		return
	}
	if b.changed == nil {
		ctx, cancel := context.WithCancel(b.x.ctx)
		b.stopFollowing = cancel
		b.changed = make(chan struct{}, 1)
		b.following.Go(func() { b.follow(ctx) })
	}
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// close ends the follower.
func (b *branches) close() {
	b.mu.Lock()
	b.suspend()
	stop := b.stopFollowing
	b.mu.Unlock()
	if stop != nil {
		stop()
		b.following.Wait()
	}
}

const (
	// followDelay spares a call when all branches are about to block.
	followDelay   = 5 * time.Millisecond
	followTimeout = 30 * time.Second
)

// follow asks the entity about the waits of the blocked branches, until ctx is done or it cannot. The branches are then
// suspended, and continue in the next job.
func (b *branches) follow(ctx context.Context) {
	defer b.stopWaiting()
	for pause := followDelay; backoff.Sleep(ctx, pause); {
		names := b.blockedNames()
		b.x.journal.commit() // the entity must know of each wait in names
		if b.x.journal.failure() != nil {
			return
		}
		news, err := b.ask(ctx, names)
		pause = followDelay
		switch {
		case err == nil && news.Valid:
			b.resume(news)
		case err == nil:
			return
		case !errors.Is(err, context.Canceled) && !errors.Is(err, banyan.ErrTimeout):
			pause = jobRetry
		}
	}
}

func (b *branches) blockedNames() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.changed: // the result covers it
	default:
	}
	return slices.Collect(maps.Keys(b.blocked))
}

// ask waits for news about the named steps. It is canceled when the blocked branches change.
func (b *branches) ask(ctx context.Context, names []string) (resumed, error) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		select {
		case <-b.changed:
			cancel()
		case <-ctx.Done():
		}
	})
	if len(names) == 0 {
		<-ctx.Done()
		return resumed{}, ctx.Err()
	}
	return banyan.Call(ctx, runs.Of(b.x.ticket.Key), follow{b.x.ticket, names}, banyan.Timeout(followTimeout))
}
