// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A post that a state machine postpones stays in its sender's outbox, and is answered with errPostponed. The receiver
// holds a copy among its postponed events, so that the post is handled in order, as soon as it is released.
//
// The sender then asks for the result, without using a delivery of its shard. Such an attempt does not run the handler.
// It renews the hold, and may wait for the next run of the copy. Invariants:
//
//   - A copy runs only while its hold lasts, and until then the sender takes the post to be in doubt.
//   - Each run has at most one answer, and a failure is kept until an attempt can get it.
//   - Without a copy, as after a move, an attempt is an ordinary delivery.

var errPostponed = errors.New("the receiver has postponed the post")

func init() { banyan.RegisterError("place.postponed", errPostponed) }

// heldPosts has the posts that a machine has postponed. The methods that add nothing may be called on nil.
type heldPosts struct {
	byID    map[store.Delivery]*heldPost
	pruneAt int

	// Of the open turn.
	copyCurrent func() (banyan.Message, error) // nil unless it handles a post for the first time
	open        *heldPost                      // that it has postponed, or whose copy it runs
	answers     bool                           // it is giving the answer for its own copy
}

type heldPost struct {
	id      store.Delivery
	failure error // of the copy, which is gone then

	// The hold ends this long after the latest attempt has been answered or has timed out.
	hold   time.Duration
	waiter *banyan.Later[bool] // the attempt, if that waits for the result
	end    time.Time           // when it was answered, or else its deadline
}

// expired reports whether the hold is over. It also is if the sender has left early, as when its shard moves, because
// the next holder of that shard does not know of the hold.
func (p *heldPost) expired() bool {
	left := time.Until(p.end)
	return left+p.hold < 0 || p.waiter != nil && left > p.hold && hooks.GaveUp(p.waiter)
}

// answer ends the attempt that waits, and reports whether there was one.
func (p *heldPost) answer(isNew bool, err error) bool {
	waiter := p.waiter
	if waiter == nil {
		return false
	}
	p.waiter = nil
	if now := time.Now(); now.Before(p.end) {
		p.end = now
	}
	if err != nil {
		return waiter.Fail(err) == nil
	}
	return waiter.Reply(isNew) == nil
}

// answerPostponed tells the attempt that waits to ask again.
func (p *heldPost) answerPostponed() { p.answer(false, errPostponed) }

// heldPosts returns m.posts, which it allocates if necessary.
func (m *hostedMachine) heldPosts() *heldPosts {
	if m.posts == nil {
		m.posts = &heldPosts{byID: map[store.Delivery]*heldPost{}}
	}
	return m.posts
}

// deliverTo is delivery.Call for a state machine.
func (d delivery[S]) deliverTo(m *hostedMachine, state S, self *banyan.Self) (isNew bool, err error) {
	posts, id := m.heldPosts(), d.Post.delivery()
	deadline, _ := self.Deadline() // each attempt has one
	held := posts.byID[id]
	switch {
	case held == nil && !m.a.isInOrder(d.Post): // the machine has lost its copies, as in a move
		m.a.readOnly = true
		return false, fmt.Errorf("%w: an earlier cast has yet to arrive again", errInbox)
	case held == nil:
		isNew, err = d.deliverFirst(m, state, self)
		if err != nil || !m.postponed {
			return isNew, err
		}
		held = posts.add(id)
	case held.failure != nil:
		m.a.readOnly = true
		delete(posts.byID, id)
		return false, held.failure
	default:
		m.a.readOnly = true
		held.answerPostponed()
	}
	held.waiter, held.end, held.hold = new(banyan.Defer[bool](self)), deadline, d.Post.Hold
	if !d.Post.Awaits || posts.open == held { // an answer, and not an error of the handler: the turn commits
		held.answerPostponed()
	}
	return false, nil
}

// deliverFirst runs the handler of a post that the machine does not hold.
func (d delivery[S]) deliverFirst(m *hostedMachine, state S, self *banyan.Self) (isNew bool, _ error) {
	m.postponed = false
	m.heldPosts().copyCurrent = func() (banyan.Message, error) { return banyan.NewMessage[S](postCopy[S](d)) }
	return d.deliver(m.a, state, self)
}

// handOffTo is deliverTo for a handoff. The outbox's first attempt renews the hold.
func (d delivery[S]) handOffTo(m *hostedMachine, state S, self *banyan.Self) error {
	_, err := d.deliverFirst(m, state, self)
	if err == nil && m.postponed {
		held := m.posts.add(d.Post.delivery())
		held.end, held.hold = time.Now(), holdMargin
	}
	return err
}

// heldPost returns nil unless the machine has postponed a post. m may be nil.
func (m *hostedMachine) heldPost(id store.Delivery) *heldPost {
	if m == nil || m.posts == nil {
		return nil
	}
	return m.posts.byID[id]
}

func (h *heldPosts) add(id store.Delivery) *heldPost {
	if len(h.byID) > h.pruneAt {
		maps.DeleteFunc(h.byID, func(_ store.Delivery, p *heldPost) bool { return p.failure != nil && p.expired() })
		h.pruneAt = 2*len(h.byID) + 16
	}
	h.open = &heldPost{id: id}
	h.byID[id] = h.open
	return h.open
}

// postCopy is the event that stands for a postponed post.
type postCopy[S any] delivery[S]

func (postCopy[S]) MessageLabel() string { return "postponed post" }

func (postCopy[S]) ofProcess() {}

func (c postCopy[S]) delivery() store.Delivery { return c.Post.delivery() }

func (c postCopy[S]) Cast(state S, self *banyan.Self) error {
	a := activationOf(self)
	if a == nil || a.machine.posts.dropExpired(c.delivery()) {
		return nil
	}
	m, posts := a.machine, a.machine.posts
	held := posts.byID[c.delivery()]
	posts.open, m.postponed = held, false
	isNew, err := delivery[S](c).deliver(a, state, self)
	posts.answers = true
	switch {
	case err == nil && m.postponed:
		held.answerPostponed()
	case held.answer(isNew, err) || err == nil:
		delete(posts.byID, held.id)
	default:
		held.failure = err
	}
	posts.answers = false
	hooks.EndTurn(self, err) // the error of a cast would be a crash
	return nil
}

// dropExpired reports whether the hold of a post is over, and forgets it if so.
func (h *heldPosts) dropExpired(id store.Delivery) bool {
	held := h.byID[id]
	if !held.expired() {
		return false
	}
	held.answerPostponed()
	delete(h.byID, id)
	return true
}

// Abandoned implements turn.MachineHost.
func (m *hostedMachine) Abandoned(event banyan.Message) bool {
	if m.posts == nil {
		return false
	}
	cast, _ := hooks.LeftoverOf(event)
	post, isCopy := cast.Note.(interface{ delivery() store.Delivery })
	return isCopy && m.posts.dropExpired(post.delivery())
}

// ToKeep implements turn.MachineHost.
func (m *hostedMachine) ToKeep(current banyan.Message) (event banyan.Message, stored bool) {
	if m.step == inMachine {
		return m.keepInserted(current)
	}
	if m.ofUser {
		return current, false
	}
	if m.posts != nil && m.posts.copyCurrent != nil {
		current, _ = m.posts.copyCurrent() // a postCall can always be copied
	}
	return current, true
}

// runsHeldPost reports whether the open turn can fail although it has answered no call: its post is sent again.
func (m *hostedMachine) runsHeldPost() bool { return m != nil && m.posts != nil && m.posts.open != nil }

// answersHeldPost reports whether a reply is that of the open turn, although its call came earlier.
func (m *hostedMachine) answersHeldPost() bool { return m != nil && m.posts != nil && m.posts.answers }

// rollBack forgets the post of the open turn, whose copy the machine drops.
func (h *heldPosts) rollBack() {
	if h != nil && h.open != nil && h.open.failure == nil {
		delete(h.byID, h.open.id)
	}
}

func (h *heldPosts) endTurn() {
	if h != nil {
		h.copyCurrent, h.open = nil, nil
	}
}

// dismiss ends the attempts that wait.
func (h *heldPosts) dismiss() {
	if h == nil {
		return
	}
	for _, held := range h.byID {
		held.answerPostponed()
	}
}
