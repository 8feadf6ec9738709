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
//
// # Start faster
//
// A kind has 256 shards by default, and starting them is most of the cost of a short test. Add [FewShards] to the
// declarations, unless the test is about shards.
//
// # Test a whole service
//
// [RunService] takes the arguments of service.Main, options included. A later service.Provide replaces an earlier one
// of the same type, which substitutes a fake. [Cluster.Serve] sends a request to the routes of a node,
// [Cluster.HTTPClient] reaches their streams and sockets, and [Cluster.Restart] starts a node again.
//
//	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
//		w := c.Serve(0, httptest.NewRequest("POST", "/carts/ann", strings.NewReader(`{"item":"tea"}`)))
//		...
//	}, carts, service.HTTP(routes), service.Provide(newFakeMailer))
//
// # Crash at every step
//
// [EveryCrash] repeats a scenario with a node killed at each commit and each send, and checks an invariant each time.
// [EveryDeploy] lets the next build take over at each of those steps.
//
// # Rehearse a release
//
// [Rehearse] restores a production backup, and runs its reminders, posts and jobs on this build, against fakes.
//
// # Logs
//
// The test's log has all that the program writes to Node.Logger, and Banyan's errors and warnings about the program.
// It omits Banyan's INFO records, its warnings about membership, connections and leases, and its records from a killed
// node. Set BANYAN_TEST_LOG=all to see them.
//
// # Test an update
//
// A build is a set of declarations. Two builds of a kind are two state types that are declared with the same name:
//
//	oldCarts := place.Entities("cart", v1.NewCart, place.Transactional())
//	newCarts := place.Entities("cart", NewCart, place.Transactional())
//
// [Cluster.Update] restarts one node with another build and keeps its data. It returns the error if the build is
// refused. [Cluster.Move] chooses the node, and so the build, that runs a key; [Cluster.Where] reports it.
//
//	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
//		_, err := banyan.Call(c.On(0), oldCarts.Of("user-42"), v1.AddItem{"tea"})
//		err = c.Update(0, newCarts) // a canary
//		c.Move(newCarts, "user-42", 0)
//		_, err = banyan.Call(c.On(0), newCarts.Of("user-42"), AddItem{"milk"})
//		err = c.Update(0, oldCarts) // a rollback
//		...
//	}, oldCarts)
//
// # Call across builds
//
// Call through a node with the declaration and the message types of the build on that node. The call reaches an entity
// of the other build if both builds register the message under the same name:
//
//	banyan.RegisterCall[v1.AddItem]("%cart_add")
//	banyan.RegisterCall[AddItem]("%cart_add")
//
// Otherwise the call returns banyan.ErrNotUnderstood.
package servicetest
