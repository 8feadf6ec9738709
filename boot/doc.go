// SPDX-License-Identifier: Apache-2.0

// Package boot starts a distributed node with one call, as "erl -name" does. For durable tables, call db.Start;
// for durable entities, use package service instead. docs/basics.md is a tutorial.
//
// # Start a node
//
// [Main] parses the command line, starts the node, and runs a function as its first process:
//
//	func main() {
//		boot.Main(func(self *banyan.Self) error {
//			fmt.Println("the cluster has", cluster.Nodes(self.Node()))
//			return nil
//		})
//	}
//
// The node runs until the program gets SIGTERM or Ctrl-C. Copies of the program on one machine find each other:
//
//	hello -node a
//	hello -node b
//
// # Run on several machines
//
// Give each node its address, and list some of the others. All nodes need the same ~/.erlang.cookie:
//
//	hello -node a@10.0.0.1 -join 10.0.0.2,10.0.0.3
//
// To encrypt the connections, give each node its certificates, as for package service:
//
//	hello -node a@10.0.0.1 -tls /etc/hello/tls.conf
//
// # Serve HTTP
//
// [HTTP] is a child for a supervisor. It serves health checks, and finishes its requests when the node drains:
//
//	tree := supervisor.New("shop", supervisor.OneForOne, worker, boot.HTTP(":8080", mux, health.Options{}))
//	return app.Run(self, self.Node(), tree)
//
// # Share names
//
// Nodes that call global.Start share the names and locks of package global. Erlang nodes see them as hidden nodes, and
// take no part.
//
// # Test a cluster
//
// Package boottest runs the function of Main on several nodes, in virtual time.
//
// # Use your own flags and signals
//
// Call [Start] instead of Main, and stop the node yourself:
//
//	members, err := boot.Start(ctx, boot.Config{Name: "a@10.0.0.1", Join: []string{"10.0.0.2"}})
//	if err != nil {
//		return err
//	}
//	node := members.Node()
//	...
//	err = errors.Join(members.Drain(ctx), node.Stop(ctx))
//
// For zones or other discovery methods, call [banyan.Start] and [cluster.Start] directly.
package boot
