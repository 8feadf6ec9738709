// SPDX-License-Identifier: Apache-2.0

// Package harness runs real processes for tests, soaks and benchmarks.
//
// A [Command] starts a [Process]. A [Group] owns processes, ports and a temporary directory. A [Cluster] runs the nodes
// of a service in a group. Functions that take a test fail it on an error, and clean up when it finishes:
//
//	p := harness.Start(t, harness.Cmd(harness.Build(t, "./testdata/node")))
//	port, err := p.Expect("listening on ", harness.Timeout)
//
// On Linux a process also stops if its parent is killed. Processes and groups are safe for concurrent use.
package harness
