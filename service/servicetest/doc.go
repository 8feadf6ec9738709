// SPDX-License-Identifier: Apache-2.0

// Package servicetest runs the placed processes of a service on several nodes in one test. Time is virtual and the
// network simulated, so a test that kills a node takes a second:
//
//	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
//		_, err := banyan.Call(c.On(0), carts.Of("user-42"), AddItem{"tea"})
//		c.Kill(0)
//		...
//	}, carts)
//
// The test fails if a message whose ReadOnly method returns true changes a saved state. In production nothing checks
// that, because the check would encode the state.
package servicetest
