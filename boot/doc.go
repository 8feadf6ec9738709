// SPDX-License-Identifier: Apache-2.0

// Package boot starts a distributed node with one call, as "erl -name" does. For durable tables, call db.Start; for
// durable entities, use package service instead.
//
//	func main() {
//		boot.Main(func(self *banyan.Self) error {
//			fmt.Println("connected to", self.Node().Nodes())
//			return nil
//		})
//	}
//
// Copies of the program on one machine find each other:
//
//	hello -node a
//	hello -node b
//
// On several machines, give each node its address, and name some of the others. All need the same ~/.erlang.cookie:
//
//	hello -node a@10.0.0.1 -join 10.0.0.2,10.0.0.3
//
// To encrypt the connections, give each node its certificates, as for package service:
//
//	hello -node a@10.0.0.1 -tls /etc/hello/tls.conf
//
// [Start] is for a program that has its own flags and signals. For zones or other means of discovery, call
// banyan.Start and cluster.Start yourself. docs/basics.md is a tutorial.
package boot
