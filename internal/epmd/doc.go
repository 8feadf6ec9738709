// SPDX-License-Identifier: Apache-2.0

// Package epmd implements a client and a server for Erlang's port mapper daemon, which maps the node names of a host to
// their ports.
//
//	c := &epmd.Client{Addr: "127.0.0.1:4369"}
//	info, err := c.Lookup(ctx, "shop")         // info.Port
//	reg, err := c.Register(ctx, epmd.Info{Name: "shop", Port: 4711})
//	<-reg.Lost()                               // the daemon is gone
//
// A Server replaces the daemon where none is running. Erlang nodes can register with it.
//
// A Client is safe for concurrent use, and opens a connection for each request. A registration keeps its connection
// open. A Server runs one goroutine per connection; Close stops them and waits.
//
// No input causes a panic or uses more than a few kilobytes per connection. The server limits connections, names and
// request time, and accepts registrations only from loopback. It cannot be stopped over the network: KILL_REQ is
// answered NO, and STOP_REQ is ignored.
//
// Any local program can register a name, and a registered name may not be a running node.
package epmd
