// SPDX-License-Identifier: Apache-2.0

package pace

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// The pauses between scans of a shard.
const (
	MinScanPause = 10 * time.Millisecond
	ScanRetry    = 250 * time.Millisecond // after an error
	MaxSleep     = time.Minute            // bounds the effect of a step of the wall clock
)

// Full reports whether a mailbox, a connection or a node had no capacity, so that a send should be repeated later.
func Full(err error) bool {
	return errors.Is(err, banyan.ErrMailboxFull) || errors.Is(err, banyan.ErrLinkFull) ||
		errors.Is(err, banyan.ErrNodeBusy)
}

// Poke signals a channel with a buffer of one. It does not block.
func Poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Closed reports whether a channel on which nothing is sent has been closed.
func Closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// News lets any number of callers wait until something has changed.
type News struct {
	mu   sync.Mutex
	next *Latch // nil: nobody waits
}

// Wait gives a latch that opens at the next Tell. Ask for it before looking: then nothing is missed.
func (n *News) Wait() *Latch {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next = new(Latch)
	}
	return n.next
}

// Tell wakes all waiters.
func (n *News) Tell() {
	n.mu.Lock()
	l := n.next
	n.next = nil
	n.mu.Unlock()
	if l != nil {
		l.Open()
	}
}

// CancelTime is how long the function of a job or a step may take to notice that its context is done.
const CancelTime = time.Second

// AwaitReturn waits for the result of guard.Go. It reports false if that has not come CancelTime after ctx was done.
func AwaitReturn(ctx context.Context, returned <-chan *guard.Panic) (_ *guard.Panic, ok bool) {
	select {
	case panicked := <-returned:
		return panicked, true
	case <-ctx.Done():
	}
	late := time.NewTimer(CancelTime)
	defer late.Stop()
	select {
	case panicked := <-returned:
		return panicked, true
	case <-late.C:
		return nil, false
	}
}
