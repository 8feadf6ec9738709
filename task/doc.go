// SPDX-License-Identifier: Apache-2.0

// Package task runs functions in processes of their own, and waits for their results: Elixir's Task, Task.Supervisor
// and async_stream, in Go.
//
//	func (m Report) Call(s *Shop, self *banyan.Self) (string, error) {
//		sales, err := task.Async(self, loadSales)    // both run concurrently
//		...
//		stock, err := task.Async(self, loadStock)
//		...
//		a, err := sales.Await(self)
//		b, err := stock.Await(self)
//
// To process many items:
//
//	for page, err := range task.Stream(self, self, slices.Values(urls), fetch, task.MaxConcurrency(20)) {
//
// Unlike a goroutine, a task returns a panic as an error, stops with its owner, can be killed, can run under a
// [Supervisor], and has a pid to link to or monitor. A stream preserves order, limits concurrency, and cleans up when
// its loop exits.
//
// # Concurrency
//
// All functions and methods are safe for concurrent use. In a handler, pass self as ctx so that other processes can run
// while it waits. A task's function shares memory with its owner, and its result is not copied. This is the one
// exception to process isolation: do not touch data that a task uses until it has finished.
//
// # Guarantees
//
//   - Await and Yield return the function's result, a banyan.ProcessError with the exit reason (including a panic and
//     its stack), or the reason why the wait was abandoned.
//   - A linked owner gets an exit signal when its task panics. It gets no message when the task finishes normally, even
//     if it traps exits.
//   - The function's context is canceled when its owner or supervisor exits. A supervisor kills tasks that do not stop
//     in time.
//   - A stream runs at most MaxConcurrency functions. An ordered stream buffers at most four times as many results.
//
// Go cannot stop a goroutine. A function that ignores its context runs until it returns, even though its task is dead.
// The node waits for it when it stops.
//
// # Differences from Elixir
//
// A timeout in Await stops the task but not the caller. Any process may await a task, repeatedly. A crash in a stream
// yields an error for that item and does not crash the consumer. Start treats an error as a crash. A linked task also
// stops when its owner exits normally; use NoLink to let it continue.
//
// # Costs
//
// A task is an idle server and a goroutine.
// CPU-bound tasks compete with the node's processes, so limit them with MaxTasks or MaxConcurrency.
package task
