// SPDX-License-Identifier: Apache-2.0

// Chapter 1: hello.
//
// A process owns a state that only its messages can access. Here it is a Counter. A message is a value with a method
// that takes the process's state: Add has a method Call, so it has a reply, an int. The compiler knows that: Call
// returns an int here, and sending Add to a process that is not a *Counter does not compile.
//
//	go run ./examples/01-hello
//
// # The chapters
//
// Each is a small program about one thing. They lead to the last three, which are complete services.
//
//	00-service             the durable service of the README
//	01-hello               a process, and a call
//	02-state-and-calls     calls, casts, and replies that come later
//	03-links-and-monitors  detect when a process exits
//	04-supervision         restart what crashes
//	05-two-nodes           the same calls between nodes
//	06-clients-and-fakes   test a client without its server
//	07-state-machines      state machines
//	08-rpc                 remote functions, also for Erlang
//	09-elixir              a service for an Elixir application
//	10-cluster             nodes that find each other, and leave
//	11-bank                transactions that survive the loss of a node
//	12-fleet               a process for every key
//	13-observer            see what runs
//	14-auctions            a whole service
//	15-tickets             money between entities, exactly once
//	16-billing             unique values, a history, lists and exports
//	17-orders              a workflow with approval and refund
//	18-tutorial            the shop of the tutorial
//	19-chat                WebSockets, presence and erasure
//	basics                 eight short programs on several nodes
package main
