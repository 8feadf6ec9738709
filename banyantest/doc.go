// SPDX-License-Identifier: Apache-2.0

// Package banyantest provides nodes for tests, probes that record the messages they receive, and clusters on a
// simulated network with seeded latency and injected faults.
//
// # Test on one node
//
//	n := banyantest.Node(t) // stopped at the end of the test, and checked for leaks
//	p := banyantest.NewProbe(t, n)
//	banyan.Send(n.Context(t.Context()), p.PID(), "hello")
//	banyantest.Expect[string](p, time.Second) // otherwise the test fails, and reports what arrived
//
// # Test a cluster
//
//	synctest.Test(t, func(t *testing.T) {
//		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.Seed(7))
//		p := banyantest.NewProbe(t, c.Node("a@sim"))
//		m := p.Monitor(pidOnB)
//		c.Partition("a@sim", "b@sim")
//		banyantest.Expect(p, time.Hour, func(d banyan.Down) bool { return d.Monitor == m })
//	})
//
// The nodes use package dist as in production; only the sockets are replaced. Inside synctest.Test time is virtual, so
// timeouts and ticks take no real time, and a test takes the same virtual time on every run. Outside it, a cluster runs
// in real time.
//
// # Inject faults
//
// [Sim.Partition] blocks traffic between two nodes, and [Sim.Drop] in one direction. Streams stall as with TCP, and
// neither side notices before its tick time. [Sim.Heal] resumes them. [Sim.Delay] changes the latency, and [Sim.Reset]
// breaks connections. [Sim.Kill] stops a node abruptly, and [Sim.Restart] starts a new incarnation with new pids.
//
// # Reproduce a failure
//
// The seed determines every latency. It is 1 unless [Seed] or BANYAN_SEED sets it, and is printed when a test fails. It
// does not determine the order in which Go schedules runnable goroutines, so a test must pass for any order.
//
// # Concurrency
//
// Probes and clusters are safe for concurrent use. Expect and similar functions can end the test, so call them only
// from the test's goroutine.
//
// # Leak check
//
// When the last test node stops, any goroutine of the Banyan runtime that was started since the first node fails the
// test, with its stack. Use [NoLeakCheck] in parallel tests that call banyan.Start themselves.
package banyantest
