// SPDX-License-Identifier: Apache-2.0

// Package boottest runs a program of package boot on several nodes, on a simulated network and in virtual time.
//
//	func main() { boot.Main(run) }
//
//	func TestRollingDeploy(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			c := boottest.Cluster(t, run, banyantest.Nodes("a@sim", "b@sim"))
//			c.Start("c@sim")
//			c.Drain("a@sim")
//			response, err := c.Client("c@sim").Get("http://shop:8080/orders")
//			...
//		})
//	}
//
// The nodes start, drain and stop with the code of boot.Main. They share one Go process, so the program must keep the
// state of a node out of package variables. Call the methods of a [Sim] from the test's goroutine.
package boottest
