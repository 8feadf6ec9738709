// SPDX-License-Identifier: Apache-2.0

// Package sched runs the turns of tasks, and bounds how many of them are runnable.
//
// A task is something that sometimes has work, such as a server process, and then wants one turn. A goroutine takes
// part through [Plain]. Go has no priorities, so each runnable turn delays the node's connections, heartbeats and
// timers. A blocked turn delays nothing, and is not bounded.
//
//	s := sched.New(0, turn)        // turn(task, coro) does the work
//	sched.SetKey(&owner.Task, key) // which code the turn runs
//	s.Ready(&owner.Task, nil)      // from anywhere; once until its turn begins
//	s.Close()
//
// # Short turns run on tokens
//
// There is one token for each CPU (resize.go). A token has a LIFO slot, a queue and one holder (token.go).
//
//   - A worker runs turns inside a coroutine (worker.go). A turn that waits for another task calls [Coro.Park], and
//     the worker continues with another coroutine.
//   - A worker keeps its queue until tasks wait in it for 0.1 ms, or turns are not short. Then others may steal.
//   - A goroutine that has made a task ready can run the turn itself, so that no worker has to wake up: the caller of a
//     task (lend.go), or the reader of a connection (guest.go).
//
// # Other turns run detached
//
// The tasks with one [Key] form a flow (flow.go). A monitor checks the tokens each millisecond (monitor.go). It takes
// the token from a turn that is blocked or has lasted, and marks the flow as slow. The turns of a slow flow start
// without a token, each on a worker of its own, up to the flow's limit. The flow returns to the tokens when its turns
// are short again.
//
// The monitor reads the state of each detached turn's goroutine (watch.go). A pure function turns these observations
// into the limit (limit.go): all blocked turns, plus as many runnable ones as the CPUs can soon finish. Aging adds
// turns, so that a wrong estimate costs little (aging.go).
//
// # Concurrency
//
// Ready, Now, Waits and Close may be called from any goroutine. Park may be called only from the goroutine that runs
// the turn: see [Coro.Mine]. A task must not be made ready again before its turn has begun; its owner keeps that state
// under its own lock.
package sched
