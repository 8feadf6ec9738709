// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"slices"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// This file has the code that acts on the outside world: jobs and steps. The outside world is a payment provider
// that charges once for each idempotency key.

// chargeProvider charges for a token, unless the provider knows the key. mu must be held.
func (w *world) chargeProvider(t token, key string) {
	if other, known := w.chargedKeys[key]; known {
		if other != t {
			w.fail(booksDiffer, w.factsOf(t), "%s and %s have the same idempotency key %q", other, t, key)
		}
		return
	}
	w.chargedKeys[key] = t
	w.charges[t] = append(w.charges[t], providerCharge{key, now()})
}

func (n *node) charge(e *execution, key string) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if n.state != nodeGone {
		e.charged = true
		n.w.chargeProvider(e.token, key)
	}
}

// work is an attempt at a job or a step, with the idempotency key that the manual says to use.
func (n *node) work(ctx context.Context, e *execution, key string) (err error) {
	w := n.w
	carried := carriedBy(ctx)
	deadline, _ := ctx.Deadline()
	var newID string
	if w.scenario.Limits.Positions == 0 { // it would take one
		newID = place.NewID(ctx)
	}
	w.locked(func() {
		e.newID = newID
		w.checkCarried(e, carried)
		e.deadline = Duration(deadline.Sub(firstStep))
	})
	n.charge(e, key) // no error proves that nothing has happened
	err = sleepFor(ctx, e.op.Takes)
	if err == nil {
		err = actor{node: n, ctx: ctx, execution: e, keyPrefix: key}.performAll(w.bodyOf(e), e.token)
		w.locked(func() { e.sentAll = err == nil })
	}
	if err == nil {
		err = n.conclude(ctx, e)
	}
	if err == nil {
		err = n.enter()
	}
	w.locked(func() {
		e.canceled = err != nil && errors.Is(ctx.Err(), context.Canceled)
		e.contextEnded = ctx.Err() != nil
	})
	w.finish(e, err)
	return err
}

// bodyOf returns the ops of an attempt in their order. That changes only after an attempt has sent them all, because a
// new message in the place of another is refused.
func (w *world) bodyOf(e *execution) []*Op {
	w.mu.Lock()
	defer w.mu.Unlock()
	body := slices.Clone(e.op.Body)
	for _, earlier := range w.byToken[e.token] {
		if earlier.sentAll && e.op.has(Unordered) {
			slices.Reverse(body)
		}
	}
	return body
}

func (n *node) runJob(ctx context.Context, m Message) error {
	e, err := n.begin(jobRole, m)
	if err != nil {
		return err
	}
	n.w.locked(func() {
		e.attempt = place.Attempt(ctx)
		n.w.checkLimits(e)
	})
	return n.work(ctx, e, place.JobID(ctx))
}

func runStep(ctx context.Context, m Message) (Reply, error) {
	n := nodeOf(ctx)
	e, err := n.begin(stepRole, m)
	if err != nil {
		return Reply{}, err
	}
	n.w.locked(func() {
		e.attempt = workflow.Attempt(ctx)
		if place.JobID(ctx) != workflow.StepID(ctx) || place.Attempt(ctx) != e.attempt {
			n.w.fail(stateDiffers, nil, "%v has the JobID %s, and is attempt %d of its job", e, place.JobID(ctx), place.Attempt(ctx))
		}
		n.w.checkLimits(e)
		n.w.checkNotCanceled(e)
		n.w.checkInput(e, m.State)
	})
	return Reply{Execution: e.id}, n.work(ctx, e, workflow.StepID(ctx))
}

// recordCommit is the job that a turn of a volatile process adds.
func (n *node) recordCommit(id int) error {
	if err := n.enter(); err != nil {
		return err
	}
	n.w.locked(func() {
		n.w.confirm(id, byMessage)
		n.w.execution(id).recorded = true
	})
	return nil
}
