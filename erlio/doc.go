// SPDX-License-Identifier: Apache-2.0

// Package erlio implements both ends of Erlang's I/O protocol: a group leader that serves output and input for
// processes on other nodes, and functions that write to and read from a process's group leader.
//
//	leader, err := banyan.Spawn(node, erlio.New(erlio.Config{Out: os.Stdout, In: os.Stdin}), banyan.Name("user"))
//
// Erlang's io:format({user, 'shop@host'}, ...) cannot name a process of another node, but io:format(Pid, "~p~n",
// [Term]) prints here. So does a function that Banyan starts on an Erlang node: it inherits the caller's group leader,
// or this node's registered user process.
//
//	fmt.Fprintln(erlio.NewWriter(self), "hello") // to this process's group leader, on any node
//	line, err := erlio.GetLine(self, self.GroupLeader(), "name? ")
//
// # Concurrency
//
// A Leader is a server. It prints each request whole, in arrival order. Reads wait in a queue and do not block output.
// The functions are safe for concurrent use, and in a handler they release the worker while they wait.
//
// # Guarantees
//
// The requests of OTP 25 are answered as by its own group leaders, including put_chars with io_lib:format/2, fwrite/2,
// write/1 and nl/0. Output matches OTP's, including line breaks, except for pids, references, ports and funs. An
// invalid request gets {error, request}. An invalid format gets {error, format}, so the remote io:format raises badarg.
// Text, lines and queued requests are limited in size.
//
// # Not supported
//
// There is no line editing, echo or password input. get_until gets {error, enotsup}, so io:read and io:fread do not
// work. A reply that cannot be sent for 5 seconds is dropped.
//
// # Costs
//
// A write is two messages. Each client call uses a temporary process.
package erlio
