// SPDX-License-Identifier: Apache-2.0

// Package servicetest runs a service on several nodes in one test. Time is virtual, the network is simulated and the
// database is in memory, so a test that kills a node takes about a second.
//
// # Test a service
//
// [RunService] takes the arguments of [service.Main], options included. This test is for the program in the
// documentation of package [service], which declares parts, carts, AddItem, Mail and Mailer:
//
//	package main
//
//	import (
//		"context"
//		"sync/atomic"
//		"testing"
//		"time"
//
//		"github.com/banyan-go/banyan"
//		"github.com/banyan-go/banyan/service"
//		"github.com/banyan-go/banyan/service/servicetest"
//	)
//
//	func TestCartSurvivesItsNode(t *testing.T) {
//		var sent atomic.Int64
//		fake := service.Provide(func(context.Context, *service.Service) (Mailer, error) {
//			return func(context.Context, string, Mail) error {
//				sent.Add(1)
//				return nil
//			}, nil
//		})
//		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
//			if _, err := banyan.Call(c.On(0), carts.Of("ann"), AddItem{Item: "tea"}); err != nil {
//				t.Fatal(err)
//			}
//			c.Pass(10 * time.Second) // the job runs
//			if sent.Load() == 0 {
//				t.Error("no mail was sent")
//			}
//
//			node := c.Where(carts, "ann")
//			c.Kill(node)
//			c.Pass(30 * time.Second) // another node takes over
//			n, err := banyan.Call(c.On((node+1)%3), carts.Of("ann"), AddItem{Item: "milk"})
//			if err != nil || n != 2 {
//				t.Errorf("got %d, %v, want 2 items", n, err)
//			}
//		}, append(parts, fake)...)
//	}
//
// Nodes are numbered from 0. [Cluster.On] returns a context for calls from a node, [Cluster.Pass] advances time, and
// [Cluster.Restart] starts a killed node again. A later [service.Provide] replaces an earlier one of the same type,
// which is how the test substitutes its fake. All nodes share the fake, so it must be safe for concurrent use.
//
// The cluster runs in a [testing/synctest] bubble. Time does not advance while a goroutine waits for real I/O, so
// replace network clients with fakes.
//
// The test fails if a message whose ReadOnly method returns true changes a saved state. In production nothing checks
// that, because the check would encode the state.
//
// # Test HTTP routes
//
// [Cluster.Serve] sends a request to the routes of a node. For streams and WebSockets, use [Cluster.HTTPClient].
//
//	w := c.Serve(0, httptest.NewRequest("POST", "/carts/ann/tea", nil))
//	if w.Code != http.StatusOK {
//		t.Errorf("got %d: %s", w.Code, w.Body)
//	}
//
// # Test without options
//
// [Run] takes only declarations, for entities and jobs that need no dependencies or routes:
//
//	servicetest.Run(t, 3, func(c *servicetest.Cluster) { ... }, counters, reports)
//
// # Start faster
//
// A kind has 256 shards by default, and starting them is most of the cost of a short test. Add [FewShards] to the
// declarations, unless the test is about shards.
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
// The test's log contains everything that the program writes to Node.Logger, and Banyan's errors and warnings about the
// program. It omits Banyan's INFO records, its warnings about membership, connections and leases, and its records from
// a killed node. Set BANYAN_TEST_LOG=all to see them.
//
// # Test an update
//
// A build is a set of declarations. Two builds of a kind are two state types that are declared with the same name:
//
//	oldCarts := place.Entities("cart", v1.NewCart)
//	newCarts := place.Entities("cart", NewCart)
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
//
// An updated node holds no entities or runs at first: give it some with [Cluster.Move], or update a second node. List
// all job types among the arguments of their build, or both builds share them.
package servicetest
