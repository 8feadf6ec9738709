// SPDX-License-Identifier: Apache-2.0

// Package threenodes runs a program that is made with package service as three nodes of this machine, each a process
// of its own. Tests kill them:
//
//	n := threenodes.Start(t, program)
//	status := n.Do(0, "POST", "/cart/ann/tea", &items)
//	n.Kill(0)
//
// Do may be called from any goroutine, the rest from the test's own. All processes end with the test.
//
// It wraps harness.Cluster. The tests of released programs use this API, so it must stay compatible.
package threenodes
