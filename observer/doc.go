// SPDX-License-Identifier: Apache-2.0

// Package observer shows a whole cluster in the browser: its nodes and what they believe of each other, supervision
// trees, processes and their state, tables, databases, entities, groups, names, alarms and events.
//
//	s, err := observer.Start(node, "127.0.0.1:4040", observer.Options{})   // one line in a program
//	http.Handle("/observer/", observer.New(node, observer.Options{Prefix: "/observer"}))   // or in your server
//
// One observer shows all nodes whose programs import package introspect, or this one. Pages are plain HTML that the
// server renders, and that an open page asks for again. They work without JavaScript, without a network and offline.
// Every page has its address, with ?format=json for programs.
//
// # Who may do what
//
// A [Viewer] sees nodes, processes and alarms, with the reasons and stacks of crashes. An [Inspector] also sees what
// processes and tables hold, logs and profiles. An [Operator] may also end, suspend and resume processes.
// On the entity pages, keys and errors need an Inspector; stored states, payloads and retries need an Operator.
// Who comes from the same machine needs no password and is a Viewer, unless
// [Options.Local] says more. Others are refused, unless there are [Options.Users] or [Options.Authenticate]. What
// somebody does is confirmed first, logged on the process's node, and an event there. Moves and the actions of a
// [Sheet] are logged on the node that is asked. No request makes the observer connect to a node outside the cluster.
//
// # Concurrency
//
// Everything may be called from any goroutine. Server.Close ends all requests and waits for them.
//
// # Costs
//
// Nothing is asked while nobody looks. A page that is open is made anew every two seconds, once for all who
// look at the same one.
package observer
