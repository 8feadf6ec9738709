// SPDX-License-Identifier: Apache-2.0

// Package sim measures the routing policies of package balance in simulated time. Callers send requests at random
// times, workers serve one request at a time and may be slow or stall, and the network takes 0.1 ms each way. A run is
// determined by its seed.
//
//	go run ./route/internal/sim/routersim -n 500000
//
// prints a table of call latencies by policy. A simulated caller has the same information as a real router: its own
// calls, and the backlog and average service time that a worker reports with each reply. The oracle is a baseline that
// sees all queues and speeds instantly, which no router can.
//
// # Concurrency
//
// A run uses one goroutine. Runs share no state.
package sim
