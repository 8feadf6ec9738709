// SPDX-License-Identifier: Apache-2.0

// Chapter 1: hello.
//
// A process is a value that only its own messages touch. Here it is a Counter. A message is a value with a method that takes
// the process's state: Add has a method Call, so it is answered, with an int. The compiler knows that: Call returns an int
// here, and sending Add to a process that is not a *Counter does not compile.
//
//	go run ./examples/01-hello
//
// # The chapters
//
// Each is a small program about one thing. They lead to the last two, which are complete services.
//
//	01-hello               a process, and a call
//	02-state-and-calls     calls, casts, and replies that come later
//	03-links-and-monitors  hear of the end of others
//	04-supervision         restart what crashes
//	05-two-nodes           the same calls between nodes
//	06-clients-and-fakes   test a client without its server
//	07-state-machines      a process that behaves differently from state to state
//	08-rpc                 functions for everybody, Erlang too
//	09-elixir              Go and Elixir call each other
//	10-cluster             nodes that find each other, and leave
//	11-bank                transactions that survive the end of a node
//	12-fleet               a process for every key
//	13-observer            see what runs
//	14-auctions            a whole service
//	15-tickets             money between entities, exactly once
package main
