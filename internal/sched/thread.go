// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"iter"
	"runtime"

	"github.com/banyan-go/banyan/internal/goid"
)

// Go ends the program if a coroutine switches or exits while it is locked to its thread. So a turn that has called
// runtime.LockOSThread waits like an ordinary goroutine, and gives up its thread before it ends.

// parkLocked is Park for a locked turn. The worker that would resume the turn finds a stand-in, which only wakes it.
func (c *Coro) parkLocked(p Parker) {
	t, w := c.task, c.w
	woken := make(chan struct{})
	t.parked = &Coro{why: whyWoke, next: func() (struct{}, bool) {
		close(woken)
		return struct{}{}, true
	}}
	if !p.CommitPark() {
		t.parked = nil
		return
	}
	if k := w.tok.Load(); k != nil {
		w.s.take(k, &w.runner, turnBlocks)
	}
	<-woken
	w.s.AwaitResume()
}

// DiscardThread lets a locked goroutine continue unlocked on another thread. Its thread exits, as it does with a
// goroutine that returns: it may be in another namespace, for example.
//
// It hands the thread to a goroutine that locks it and returns. The scheduler would run other goroutines on it in
// between. A switch of coroutines avoids that, and the pin prevents a preemption.
func DiscardThread() {
	waiting, locked := make(chan func(struct{}) bool), make(chan struct{})
	go func() {
		next, _ := iter.Pull(func(yield func(struct{}) bool) {
			waiting <- yield
			<-locked // its return resumes the goroutine that has called yield
		})
		next()
		runtime.LockOSThread()
		goid.Unpin()
		close(locked)
	}()
	yield := <-waiting
	goid.Pin()
	for goid.Locked() {
		runtime.UnlockOSThread()
	}
	yield(struct{}{})
}
