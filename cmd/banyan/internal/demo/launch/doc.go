// SPDX-License-Identifier: Apache-2.0

// Package launch runs the demo. It starts, kills and restarts the node processes, shows their progress, and finally
// compares their index with a sequentially computed reference. It does none of the work: nodes communicate only with
// each other, and report their status to the launcher through a pipe.
//
//	err := launch.Run(ctx, launch.Options{Dir: dir, Nodes: 3, Out: os.Stdout})
//
// # Processes
//
// A node is the same executable, run with the argument demo-node. The reference is computed by another child process
// (demo-plain), so that it is timed separately. A node reads its configuration, including a cookie generated for this
// run, from the first line of standard input, and exits when that input is closed. On Linux the kernel also kills it
// when the launcher exits.
//
// # Concurrency
//
// Run is safe for concurrent use; runs share no state. The goroutine that calls Run makes all decisions. Each child has
// a goroutine that reads its reports and waits for it to exit. Run returns after all these goroutines and children have
// exited. Only a goroutine that is blocked reading Options.In may remain.
package launch
