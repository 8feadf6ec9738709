// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"sync"

	"github.com/banyan-go/banyan/db/internal/twophase"
)

// maxLaterRetries is how many tasks that have failed run at a time. Without a quorum, each transaction may leave a task,
// and an attempt keeps asking for a leader until its timeout.
const maxLaterRetries = 4

// later is what commits have left to do when they are done.
type later struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
	// retrying has an element for each task that has a turn to retry. It is made with the first task.
	retrying chan struct{}
	// recovered is closed and replaced when a task succeeds in its turn. Then all that wait try once without a turn.
	recovered chan struct{}
}

// later repeats a task until it succeeds or the database is closed. What is left undone then is done at the next start,
// or by the transaction that meets it.
func (d *database) later(do func(context.Context) error) {
	l := &d.left
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	if l.retrying == nil {
		l.retrying, l.recovered = make(chan struct{}, maxLaterRetries), make(chan struct{})
	}
	l.running.Go(func() {
		timeout, hasTurn := patience, false
		for attempt := 0; ; attempt++ {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			err := do(ctx)
			if ctx.Err() != nil { // on a slow network, the work may need more time
				timeout = min(2*timeout, longStepTime)
			}
			cancel()
			done := err == nil || errors.Is(err, twophase.ErrCrash) || d.pause(context.Background(), attempt) != nil
			if hasTurn {
				l.endTurn(err == nil)
			}
			if done {
				return
			}
			hasTurn = l.awaitTurn() // when the database closes, the tasks that have a turn return
		}
	})
}

// awaitTurn waits until a task may retry, and reports whether it must call endTurn afterwards.
func (l *later) awaitTurn() bool {
	l.mu.Lock()
	recovered := l.recovered
	l.mu.Unlock()
	select {
	case l.retrying <- struct{}{}:
		return true
	case <-recovered:
		return false
	}
}

func (l *later) endTurn(succeeded bool) {
	if succeeded {
		l.mu.Lock()
		close(l.recovered)
		l.recovered = make(chan struct{})
		l.mu.Unlock()
	}
	<-l.retrying
}

// wait waits, when the database has stopped, for what is still running.
func (l *later) wait() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.running.Wait()
}
