// SPDX-License-Identifier: Apache-2.0

// Package statem implements OTP's gen_statem: servers that are state machines.
//
// A machine is a server whose state embeds a [Machine]. Its events are ordinary typed messages, so [banyan.Call],
// [banyan.Cast], names and supervisors work as for any server. A handler selects the next state:
//
//	type Door struct {
//		statem.Machine[Position] // Open, Closed or Locked: any comparable type
//		code string
//	}
//
//	func NewDoor(context.Context, *banyan.Self) (*Door, error) {
//		return &Door{Machine: statem.In(Locked), code: "1234"}, nil
//	}
//
//	type Unlock struct{ Code string }
//
//	func (m Unlock) Call(d *Door, self *banyan.Self) (bool, error) {
//		if d.State() == Open {
//			return false, d.Postpone() // until it is closed; the caller waits
//		}
//		if m.Code == d.code {
//			d.Next(Open)
//			statem.StateTimeout(d, 10*time.Second, Slam{}) // unless somebody closes it before
//		}
//		return m.Code == d.code, nil
//	}
//
//	type Slam struct{}
//
//	func (Slam) Cast(d *Door, self *banyan.Self) error { d.Next(Locked); return nil }
//
//	door, err := banyan.Spawn(node, NewDoor)
//	ok, err := banyan.Call(ctx, door, Unlock{"1234"})
//
// # Actions of a handler
//
//   - [Machine.Next] changes the state, and [Machine.Repeat] re-enters it. By default the state is kept.
//   - [Machine.Postpone] handles the event again after the next state change.
//   - [Insert] queues a cast to be handled next.
//   - [StateTimeout], [EventTimeout] and the named [Timeout] deliver a cast later, and can be updated or canceled.
//   - self.Stop(reason) stops the machine, and discards the other actions unless its state is saved.
//   - The result of Call is the reply. Use [banyan.Defer] to reply later, from another state.
//
// A machine may have an Enter method (see [Enterer]), and Info and Terminate like any server. Messages to Info are
// events too.
//
// # Order
//
// After a handler returns, in this order: the state changes; Enter is called after a change or Repeat; the event is
// postponed; after a change, postponed events move to the front of the queue, oldest first; inserted events go before
// those; timeouts are set and canceled. The machine then handles its queue, then zero timeouts, and then its mailbox.
// If a step has several actions for one timeout, the last wins; those of Enter come after the handler's.
//
// # As an entity
//
// Package place saves the state of an embedded Machine like an exported field. A handler, Enter and the inserted events
// are one turn, and an error of any of them rolls it back. Timeouts are stored as reminders, so their messages must be
// registered.
//
//   - With place.Saved, the error of a call's handler rolls nothing back, so its transition applies. With SavedEvery
//     and SavedOnMove, an error of Enter or of an inserted event is a crash, except in the first state.
//   - Only an entity has reminders, and not with SavedEvery or SavedOnMove. In any other saved machine, a timeout fails
//     its turn with place.ErrNoReminders.
//   - A timeout of zero is a reminder too, so messages in the mailbox come first. A change of state does not cancel a
//     timeout that has become a dead letter.
//   - All events that a step inserts run before the postponed ones that it releases, which each get their own turn.
//   - If "banyan entity set" changes the state, it cancels the state and event timeouts, and does not call Enter.
//
// If the Machine is tagged place:"-", its timeouts are timers that stop with the process. If it has no tag and the type
// has a Snapshot method, a timeout fails its turn. In both cases, Enter is called at each start. To convert such a
// type, remove the method or the tag, and let Restore call Next. Converted entities have no timeout running.
//
// # Postponed messages of an entity
//
// What the handler did before Postpone commits. It runs again after each change of state, repeat or move: its calls
// then get the outcomes of the earlier runs, but its posts and jobs are added each time. The entity stays awake
// meanwhile. After a move or a crash, postponed messages arrive like new ones, so others may come first.
//
//   - A call waits, also through a move. After its timeout it is dropped, and can be repeated with the same key.
//   - A post stays in its sender's outbox, uses no attempts, and holds back that sender's later posts to the entity.
//     The replies of an entity's jobs have one sender, and so have all posts from outside a handler. A named post may
//     still be handled after it is canceled or replaced.
//   - A stored cast stays in the outbox too, and keeps its order among casts. Later casts and calls go ahead.
//   - Any other cast moves with its entity, and is lost if the node crashes.
//   - A timeout, a reminder or an inserted event is stored. An inserted event must therefore be registered.
//
// A deletion drops the inserted events and the casts that are still postponed. The casts that it releases, and all
// postponed calls, posts and stored casts, start a new entity.
//
// # Concurrency
//
// Handlers run one at a time in the machine's process. A Machine must not be used from anywhere else.
//
// # Guarantees
//
//   - Events are ordered as in gen_statem. Tests compare the two on thousands of random programs.
//   - A postponed call is answered once, by the handler that does not postpone it. If the machine exits first, the
//     caller gets a banyan.ProcessError that matches ErrDied. A call that its caller has abandoned is dropped.
//   - A canceled timeout is never delivered, even if it was already in the mailbox. One that its handler has postponed
//     has fired, and can no longer be canceled or replaced.
//   - The number of postponed events is limited; see [Postponed].
//
// A machine that inserts events forever never reads its mailbox or exit signals. Only kill stops it.
//
// # Differences from OTP
//
// An error from Call is the reply and does not stop the machine; the handler's actions still apply, except Postpone.
// There is one callback mode: a handler per event, which checks State itself. Inserted events and timeouts are casts,
// never calls. There is no hibernation or change of callback module.
//
// # Costs
//
// A timeout is a Go timer. Postponing an event allocates once.
package statem
