// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Stop shuts down the node. It runs the hooks registered with [Node.AtStop], sends every process the exit signal
// [ErrShutdown], kills those that remain when ctx is done, and closes the connections.
//
// If ctx has no deadline, the timeout is 5 seconds. All hooks and processes share that time, regardless of their
// own settings. A hook or transport that ignores its deadline is abandoned 5 seconds later.
//
// When Stop returns, no goroutine of the node is running, except in handlers that have not returned. The error
// then matches [ErrStuck] and names them, and [Node.Stuck] lists them. Further calls to Stop wait for the first,
// and return the same result.
func (n *Node) Stop(ctx context.Context) error {
	if n.stopBegun.CompareAndSwap(false, true) {
		n.stopErr = n.stop(ctx)
		nodelocal.Get[*logqueue.Queue](n).Flush(time.Second) // the program may exit next
		close(n.stopped)
	}
	<-n.stopped
	return n.stopErr
}

// Stopping reports whether Stop has been called.
func (internals) Stopping(n *Node) bool { return n.stopBegun.Load() }

// AtStop registers f to be called when the node stops, before its processes get the exit signal. Hooks run in
// reverse order of registration. Package app uses one to stop supervision trees gracefully. f must return promptly
// once its context is done.
//
// If the node is already stopping or has stopped, AtStop calls f itself, with a canceled context, so that the
// cleanup still happens.
func (n *Node) AtStop(f func(context.Context)) { internals{}.AtStopUntil(n, nil, f) }

// AtStopUntil is like [Node.AtStop], but closing over cancels the hook. Use it for a resource that may be released
// before the node stops. The node drops its reference to a canceled hook when the next hook is registered.
func (internals) AtStopUntil(n *Node, over <-chan struct{}, f func(context.Context)) {
	hook := stopHook{over, f, n.sched.Time(max(n.sched.Exact(), 1))} // comparable with ProcessInfo.Started
	n.procs.mu.Lock()
	if !n.hooksTaken {
		n.atStop = append(slices.DeleteFunc(n.atStop, stopHook.isOver), hook)
		n.procs.mu.Unlock()
		return
	}
	n.procs.mu.Unlock()
	if hook.isOver() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	f(ctx)
}

// stopHook is a function of AtStop.
type stopHook struct {
	over  <-chan struct{} // nil: never
	f     func(context.Context)
	added time.Time
}

func (h stopHook) isOver() bool {
	select {
	case <-h.over:
		return true
	default:
		return false
	}
}

// afterKill is how long those that were killed get to notice it, before they count as stuck.
const afterKill = time.Second / 2

func (n *Node) stop(ctx context.Context) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(n.cfg.grace)
	}
	n.stopDeadline.Store(&deadline)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	n.procs.mu.Lock()
	hooks := n.atStop
	n.atStop, n.hooksTaken = nil, true
	n.procs.mu.Unlock()
	stuck := n.runHooks(ctx, hooks)
	n.residents.close()
	n.procs.mu.Lock()
	n.procs.closed = true
	n.procs.mu.Unlock()
	n.procs.each(func(p *Self) bool {
		p.receiveExit(PID{}, ErrShutdown, exitStop)
		return true
	})
	n.awaitProcesses(ctx)
	var killed []*Self
	n.procs.each(func(p *Self) bool {
		if p.kill(ErrKilled) {
			killed = append(killed, p)
		}
		return true
	})
	if len(killed) > 0 && ctx.Err() == context.DeadlineExceeded {
		logqueue.Of(n).Warn("processes did not stop in time and were killed", "processes", len(killed),
			"first", killed[0].kind.name, "remedy", "stop them before the node, or give Node.Stop a later deadline")
	}
	err := n.closeTransport()
	if errors.Is(err, ErrStuck) {
		stuck = append(stuck, "the transport's Close")
	}
	n.goroutines.close()
	n.awaitKilled(killed)
	select {
	case <-n.goroutines.done:
	case <-ctx.Done():
		t := time.NewTimer(afterKill)
		select {
		case <-n.goroutines.done:
		case <-t.C:
		}
		t.Stop()
	}
	n.sched.Close()
	close(n.sweeper.stop)
	<-n.sweeper.done
	stuck = append(stuck, n.stuckNames()...)
	if len(stuck) > 0 {
		return &OpError{Op: "stop", To: string(n.name), What: strings.Join(stuck, ", "), Err: ErrStuck}
	}
	return err
}

// runHooks calls hooks, the last one first, and describes those that have not returned.
func (n *Node) runHooks(ctx context.Context, hooks []stopHook) (stuck []string) {
	for _, hook := range slices.Backward(hooks) {
		if hook.isOver() {
			continue
		}
		if err := n.patiently(ctx, func() error { hook.f(ctx); return nil }); errors.Is(err, ErrStuck) {
			stuck = append(stuck, "a function given to AtStop")
		} else if err != nil {
			logqueue.Of(n).Error("AtStop function failed", "error", err.Error())
		}
	}
	return stuck
}

// runHooksSince runs the newest hooks ahead of Stop.
func (n *Node) runHooksSince(ctx context.Context, since time.Time) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.grace)
	defer cancel()
	var hooks []stopHook
	n.procs.mu.Lock()
	if first := slices.IndexFunc(n.atStop, func(h stopHook) bool { return !h.added.Before(since) }); first >= 0 {
		n.atStop, hooks = slices.Clip(n.atStop[:first]), n.atStop[first:]
	}
	n.procs.mu.Unlock()
	if len(n.runHooks(ctx, hooks)) > 0 {
		logqueue.Of(n).Error("AtStop function failed", "error", ErrStuck.Error())
	}
}

func (n *Node) closeTransport() error {
	if n.cfg.transport == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.grace)
	defer cancel()
	return n.patiently(ctx, func() error { return n.cfg.transport.Close(ctx) })
}

// patiently calls f, which is to return soon after ctx has ended. A panic in it is its error. ErrStuck: it has not
// returned a grace time later; then it is left alone.
func (n *Node) patiently(ctx context.Context, f func() error) error {
	result := make(chan error, 1)
	ended := guard.Go(func() { result <- f() })
	var late <-chan time.Time
	over := ctx.Done()
	for {
		select {
		case p := <-ended:
			if p != nil {
				return soundReason((*PanicError)(p))
			}
			return <-result
		case <-over:
			t := time.NewTimer(n.cfg.grace)
			defer t.Stop()
			late, over = t.C, nil
		case <-late:
			return ErrStuck
		}
	}
}

// stuckNames names the processes and goroutines that have not ended.
func (n *Node) stuckNames() (names []string) {
	left := n.goroutines.running()
	for _, s := range n.Stuck() {
		names = append(names, s.Kind+" "+s.PID.String())
		if s.Kind == plainKind.name {
			left-- // counted already
		}
	}
	if left > 0 {
		names = append(names, fmt.Sprintf("%d goroutines of Self.Go", left))
	}
	return names
}

// awaitProcesses waits until all processes are gone, or ctx ends.
func (n *Node) awaitProcesses(ctx context.Context) {
	t := time.NewTicker(time.Millisecond)
	defer t.Stop()
	for n.procs.count() > 0 {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// awaitKilled waits until the handlers of the killed processes have returned, for at most afterKill.
func (n *Node) awaitKilled(killed []*Self) {
	deadline := time.Now().Add(afterKill)
	for _, p := range killed {
		for n.zombies.has(p) && time.Now().Before(deadline) {
			time.Sleep(time.Millisecond)
		}
	}
}
