// SPDX-License-Identifier: Apache-2.0

// Package launch runs the demo's nodes as OS processes, kills and restarts them, shows their progress, and compares their
// index with a sequential one. It does none of the work, which is in package mapreduce.
//
//	err := launch.Run(ctx, launch.Options{Dir: dir, Nodes: 3, Out: os.Stdout})
//
// A node is the same executable, run with the argument demo-node. It reads its configuration from standard input, and
// exits when that is closed, so it does not outlive the launcher. The launcher has a Banyan node too, which is not a
// member of the cluster. That polls the progress and serves the observer.
//
// Run returns after its children and goroutines have exited. Only a goroutine that is reading Options.In may remain.
package launch
