// SPDX-License-Identifier: Apache-2.0

// Package event implements OTP's gen_event. An event manager is a process that passes each event to all its handlers,
// which can be added and removed while it runs.
//
//	alarms, err := event.Start[Alarm](node, banyan.Name("alarms")) // or supervise event.New[Alarm]
//	err = event.Add(ctx, alarms, "mail", NewMailer)                // NewMailer is a constructor
//	err = event.Notify(ctx, alarms, Alarm{"disk full"})            // does not wait
//	err = event.SyncNotify(ctx, alarms, Alarm{"on fire"})          // waits for all handlers
//	n, err := event.Call(ctx, alarms, "mail", Sent{})              // a typed query to one handler
//
// A [Handler] has a method that takes the event type E. For events of several types, make E an interface and use [On]
// to handle one of them. A handler returns [Remove] to remove itself, or [SwapTo] to be replaced.
//
// # Supervised handlers
//
// A handler that crashes is removed, and the manager continues. A process that added it with [AddSup] receives [Gone],
// and can add it again. The handler is also removed when that process exits.
//
// # Erlang
//
// Erlang nodes can use gen_event:notify, sync_notify, call, which_handlers, delete_handler and stop. Events are decoded
// into E as usual, or by Config.Decode. gen_event:call needs a handler with a TermCall method. The Erlang handler
// {Module, Id} is named "Module:Id" in Go. gen_event:add_handler fails with undef, because handlers are Go code.
//
// # Concurrency
//
// All functions are safe for concurrent use, but AddSup must be called by a process's own code. Handlers run
// sequentially in the manager's process, so one that blocks delays the others.
//
// # Guarantees
//
//   - Events are handled one at a time, in arrival order, by the newest handler first.
//   - An error or panic removes only that handler, and is logged once.
//   - A swap happens between events, and loses none.
//   - Config limits the number of handlers.
//
// runtime.Goexit in a handler stops the manager. A blocked handler is not detected.
//
// # Differences from OTP
//
// Handler names are unique. An error from a query is its reply. Handlers can be added only on the manager's node. In a
// swap, the new handler receives the old handler itself.
//
// # Costs
//
// An event is one message to the manager, and one method call per handler.
package event
