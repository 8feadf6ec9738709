// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// defaultTimeout bounds a wait whose context has no deadline.
const defaultTimeout = 5 * time.Second

func bounded(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); ok {
		return ctx
	}
	return banyan.Within(ctx, defaultTimeout)
}

// target is a key of a roster.
type target struct{ roster, key string }

func (t target) String() string { return t.roster + "/" + t.key }

// find returns the process for an attempt.
func (t target) find(ctx context.Context, a banyan.Attempt) (*directory, banyan.PID, error) {
	node := banyan.NodeOf(ctx)
	if node == nil {
		return nil, banyan.PID{}, banyan.ErrNoNode
	}
	dir := directoryOf(node, t.roster)
	if pid := dir.running(t.key); !pid.IsZero() && len(a.Tried) == 0 {
		return dir, pid, nil
	}
	if a.Cast && len(a.Tried) == 0 {
		if pid := dir.ownProcess(ctx, t.key); !pid.IsZero() {
			return dir, pid, nil
		}
	}
	deadline, ok := a.Deadline()
	if !ok {
		deadline, _ = bounded(ctx).Deadline()
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var pid banyan.PID
	err := checkKey(t.key)
	if err == nil {
		pid, err = dir.findOrDemand(ctx, t.key, a.Tried)
	}
	if err != nil && err != errRefused {
		err = turn.Verdict{Err: fmt.Errorf("roster %s: key %.100q: %w", t.roster, t.key, err)}
	}
	return dir, pid, err
}

// dest is a banyan.Via, so a message that a stopping process did not get goes to its successor.
type dest[S any] struct{ target }

func (d dest[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	t, err := d.Try(ctx, banyan.Attempt{})
	if err != nil {
		return banyan.Ref[S]{}, err
	}
	return t.Target(), nil
}

func (d dest[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	for {
		dir, pid, err := d.find(ctx, a)
		if err != nil {
			return nil, err
		}
		ref, err := banyan.RefOf[S](banyan.NodeOf(ctx), pid)
		if err != nil {
			return nil, err
		}
		if !a.Cast { // a call that comes too late is refused, and repeated
			return &trial[S]{dir, d.key, ref, nil}, nil
		}
		if casts := dir.beginCast(d.key, pid); casts != nil || dir.ownProcess(ctx, d.key) == pid {
			return &trial[S]{dir, d.key, ref, casts}, nil
		}
	}
}

type trial[S any] struct {
	dir   *directory
	key   string
	ref   banyan.Ref[S]
	casts *atomic.Int32 // it counts this one; nil for a call, and for a cast of ownProcess
}

func (t *trial[S]) Target() banyan.Ref[S] { return t.ref }
func (*trial[S]) Hedge() time.Duration    { return 0 }
func (*trial[S]) Unmeasured()             {}

func (t *trial[S]) End(err error, _ banyan.Load) {
	if t.casts != nil {
		t.casts.Add(-1)
	}
	if t.ref.Failed(err) && isGone(err) {
		t.dir.markGone(t.key, t.ref.PID())
	}
}

// isGone reports whether a process has exited, or its node cannot be reached.
func isGone(err error) bool {
	_, exited := errors.AsType[*banyan.ProcessError](err)
	return exited || errors.Is(err, banyan.ErrNoProcess) || errors.Is(err, banyan.ErrNoConnection) ||
		errors.Is(err, banyan.ErrNodeStopped)
}
