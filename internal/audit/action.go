// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
)

// Request is a call that changes or exports data for an operator.
type Request interface {
	// Audit describes the call. An Action without a Name is not recorded.
	Audit() Action
}

// Piece is the reply to one call of a transfer that takes several.
type Piece interface{ Unfinished() bool }

// Detailed is a reply that knows more of an action than its request did.
type Detailed interface{ AuditDetail() string }

// Action describes a request. It must not contain stored data other than keys.
type Action struct {
	Name   string // the command, such as "entity delete"
	Object string
	Detail string

	Polled    bool // a read that tools repeat: it is recorded once a minute
	Exports   bool // a read that is recorded each time
	Continues bool // a later call of a transfer: only the last one is recorded
	Cancels   bool // it aborts a transfer
	// Causes is set if errors may quote stored data. Only the text of the first cause that matches is recorded.
	Causes []error
}

// Changes reports whether the action is more than a read.
func (a Action) Changes() bool { return a.Name != "" && !a.Polled && !a.Exports }

func (a Action) errorText(err error) string {
	if a.Causes == nil {
		return guard.ErrorText(err)
	}
	for _, cause := range a.Causes {
		if errors.Is(err, cause) {
			return cause.Error()
		}
	}
	return "the error is omitted because it may quote stored data"
}

// The results of an action.
const (
	Started = "started"
	OK      = "ok"
	Failed  = "failed"
)

// slowAction is when a running action is recorded as Started, in case the node exits before it finishes.
const slowAction = time.Second

// Pending is an action that has begun. A nil Pending records nothing.
type Pending struct {
	trail  *Trail
	actor  Actor
	action Action
	slow   *time.Timer
}

// Begin starts to record an action.
func (t *Trail) Begin(by Actor, a Action) *Pending {
	if a.Name == "" {
		return nil
	}
	p := &Pending{trail: t, actor: by, action: a}
	if !a.Polled && !a.Continues {
		began := time.Now()
		p.slow = time.AfterFunc(slowAction, func() { t.add(began, by, a, Started, "") })
	}
	return p
}

// End records the result. It does not block.
func (p *Pending) End(reply any, err error) Receipt {
	if p == nil {
		return nil
	}
	announced := p.slow == nil || !p.slow.Stop()
	action := p.action // the announcement may be reading it
	if d, ok := reply.(Detailed); ok && err == nil {
		action.Detail = d.AuditDetail()
	}
	result, text := OK, ""
	switch piece, _ := reply.(Piece); {
	case err != nil:
		result, text = Failed, p.action.errorText(err)
	case p.action.Cancels:
		result, text = Failed, context.Canceled.Error()
	case piece != nil && piece.Unfinished():
		if announced {
			return nil
		}
		result = Started
	}
	return p.trail.add(time.Now(), p.actor, action, result, text)
}

// Receipt is closed when a record is stored. It is nil if the reply need not wait for that.
type Receipt <-chan struct{}

// maxWait bounds how long a database without a quorum delays a reply.
const maxWait = 250 * time.Millisecond

// Wait blocks until the record is stored, for up to maxWait.
func (r Receipt) Wait() {
	if r == nil {
		return
	}
	select {
	case <-r:
	case <-time.After(maxWait):
	}
}
