// SPDX-License-Identifier: Apache-2.0

// Package observer serves a web UI for a whole cluster: nodes and their connectivity, supervision trees, processes and
// their state, tables, the database, entities, jobs, groups, names, alarms and events.
//
//	s, err := observer.Start(node, "127.0.0.1:4040", observer.Options{})   // on its own listener
//	http.Handle("/observer/", observer.New(node, observer.Options{Prefix: "/observer"}))   // or in your server
//
// One observer shows every node whose program imports this package or package introspect. Pages are rendered on the
// server and refresh automatically. They work without JavaScript and load no external resources. Every page has its own
// URL; add ?format=json to get its data as JSON.
//
// The menu lists the pages of rosters, the database, entities, jobs and workflows only if a node uses them.
//
// A page shows up to 16 KiB of a table's value, and 64 KiB of an entity's stored state. A search of a table stops after
// 1.5 s. The pages of dead letters, and their bulk actions, cover up to 10,000 letters; an action stops after 20 s.
//
// The latency page times calls on the caller's node, including queueing, the network, a router's retries and failed
// calls. It omits CallAll, Ask and Banyan's own messages.
//
// # Access control
//
// A [Viewer] sees nodes, processes and alarms, including the reasons and stacks of crashes. An [Inspector] also sees
// process state, table contents, logs and profiles. An [Operator] can also stop, suspend and resume processes. On the
// pages of entities and jobs, keys and errors require an Inspector; stored states, log entries, duplicate values,
// payloads and actions an Operator. Likewise, an Inspector sees the steps and errors of workflow runs, and only an
// Operator their inputs, signals and results.
//
// Every request needs a secret, also on a loopback address, where the clients of a proxy look like local ones. By
// default the observer creates a random one, which gives the role of [Options.Local]. A link with it is printed if the
// program runs in a terminal, and never logged. "banyan observer" and [Server.Link] return it too. For personal
// accounts, or one address in front of several nodes, set [Options.Users] or [Options.Authenticate].
//
// A script sends the secret as "Authorization: Bearer SECRET". A proxy needs no special headers. It may terminate TLS,
// have its own login, and serve the observer under a path that it removes.
//
// Every action must be confirmed, and is logged and recorded as an event on the node of the process. Moves and the
// actions of a [Sheet] are logged on the node that is queried. No request makes the observer connect to a node outside
// the cluster.
//
// # Concurrency
//
// All functions are safe for concurrent use. [Server.Close] cancels all requests, and waits up to a second for them to
// return.
//
// # Costs
//
// The observer queries nothing while no page is open. An open page is rendered every two seconds, once for all of its
// viewers. The nodes time calls to ordinary servers only while the latency page is open, and for a minute afterwards.
// An open page with the verdict runs the readiness checks of all nodes each time. Capturing a stack briefly pauses the
// program.
package observer
