// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// A resident is one of Banyan's own processes that has no supervisor above it: a top supervisor, or a server of a
// package that cannot import package supervisor. The node restarts it after every exit. A goroutine does that, because
// any process can be killed.
type resident struct {
	node   *Node
	name   string
	start  func() (PID, error)
	cancel context.CancelFunc

	failure error // of the last restart; guarded by residentTable.mu
}

// Restarts have exponential backoff and no limit: the node is of no use without its residents.
const (
	firstRestartDelay = 10 * time.Millisecond
	lastRestartDelay  = time.Second
)

// keepRunning implements internals.KeepRunning.
func (n *Node) keepRunning(ctx context.Context, name string, start func() (PID, error)) (wait func(), err error) {
	pid, err := start()
	if err != nil {
		return func() {}, err
	}
	owner := ctx
	ctx, cancel := context.WithCancel(owner)
	r := &resident{node: n, name: name, start: start, cancel: cancel}
	n.residents.add(r)
	done := make(chan struct{})
	finish := func() {
		cancel()
		n.residents.remove(r)
		close(done)
	}
	running := n.goroutines.start(func() {
		defer finish()
		r.run(ctx, owner, pid)
	})
	if !running {
		finish()
	}
	return func() { <-done }, nil
}

// run restarts the process until ctx, which derives from owner, is done.
func (r *resident) run(ctx, owner context.Context, pid PID) {
	delay := firstRestartDelay
	for {
		began := time.Now()
		reason := r.awaitExit(ctx, pid)
		if ctx.Err() != nil || owner.Err() != nil { // the process can see the cancellation before it reaches ctx
			return
		}
		logqueue.Of(r.node).Warn("internal process exited, restarting", "name", r.name, "reason", reason)
		if time.Since(began) > lastRestartDelay {
			delay = firstRestartDelay
		}
		for started := false; !started; {
			if !backoff.Sleep(ctx, delay) {
				return
			}
			delay = min(2*delay, lastRestartDelay)
			var err error
			pid, err = r.start()
			started = err == nil
			if first := r.node.residents.setFailure(r, err); first && ctx.Err() == nil {
				logqueue.Of(r.node).Error("internal process failed to restart, retrying", "name", r.name, "error", err)
			}
		}
	}
}

// awaitExit returns the exit reason when the process is dead, and nil if ctx is done first.
func (r *resident) awaitExit(ctx context.Context, pid PID) error {
	p := r.node.procs.get(pid)
	if p == nil {
		return ErrNoProcess
	}
	select {
	case <-p.life().Done():
	case <-ctx.Done():
		return nil
	}
	for !p.dead.Load() { // its context is canceled before it terminates
		if !backoff.Sleep(ctx, firstRestartDelay) {
			return nil
		}
	}
	return p.exitReason()
}

// residentTable has the residents of a node.
type residentTable struct {
	mu     sync.Mutex
	list   []*resident
	closed bool
}

func (t *residentTable) add(r *resident) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.list = append(t.list, r)
	if t.closed {
		r.cancel()
	}
}

func (t *residentTable) remove(r *resident) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.list = slices.DeleteFunc(t.list, func(other *resident) bool { return other == r })
}

// close stops all restarts, because the node is stopping.
func (t *residentTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, r := range t.list {
		r.cancel()
	}
}

// setFailure records the result of a restart, and reports whether it is the first failure in a row.
func (t *residentTable) setFailure(r *resident, err error) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first = err != nil && r.failure == nil
	r.failure = err
	return first
}

// failures implements internals.RestartFailure.
func (t *residentTable) failures() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs []error
	for _, r := range t.list {
		if r.failure != nil {
			errs = append(errs, fmt.Errorf("internal process %s failed to restart: %w", r.name, r.failure))
		}
	}
	return errors.Join(errs...)
}
