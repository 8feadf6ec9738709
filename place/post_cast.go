// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A cast of a Transactional turn to a saved entity or singleton is stored as a post, and keeps the order of a cast:
//
//  1. It waits among the turn's outputs, and its item joins the commit behind which they are queued. That is the
//     turn's, or an earlier one if a call follows: see commitCasts.
//  2. When the output leaves, the receiver is sent a handoff, which is a copy of the post. So the cast is on
//     its way before the turn's reply or call is sent, and nothing has waited for its handler.
//  3. The outbox then delivers the post as usual. The receiver's inbox lets only one of the two take effect.
//
// A handoff may be lost. So the receiver ignores one whose predecessor it has not had, and a call waits for the outbox:
// see awaitCasts. A node of an earlier release gets no handoff, and the reply waits for the outbox: see handoffRound.

// storedCast is the post of an output.
type storedCast struct {
	item   store.Item
	outbox *courier
	parcel *queue.Parcel // nil until it is staged
	sent   bool          // its handoff has left
	// withheld says that the node of its receiver is not known to understand a handoff.
	withheld bool
}

// endHandoff leaves the post to the outbox. s may be nil.
func (s *storedCast) endHandoff() {
	if s != nil && s.parcel != nil {
		s.outbox.EndHandoff(s.parcel, s.sent)
	}
}

// castReceiver is a receiver with the methods that need the type of its state.
type castReceiver interface {
	receiver
	declared() *declaration
	newCast(ctx context.Context, m reflect.Value) (store.Item, error)
	handOff(ctx context.Context, h postHandoff) error
}

func (e *Entity[S]) declared() *declaration { return e.kind.d }
func (s *Single[S]) declared() *declaration { return s.d }

func (e *Entity[S]) newCast(ctx context.Context, m reflect.Value) (store.Item, error) {
	_, item, err := newPostOf[S](ctx, e, m)
	return item, err
}

func (s *Single[S]) newCast(ctx context.Context, m reflect.Value) (store.Item, error) {
	_, item, err := newPostOf[S](ctx, s, m)
	return item, err
}

func (e *Entity[S]) handOff(ctx context.Context, h postHandoff) error {
	return banyan.Cast(ctx, banyan.Dest[S](handoffDest[S]{e}), handoff[S](h))
}

func (s *Single[S]) handOff(ctx context.Context, h postHandoff) error {
	return banyan.Cast(ctx, banyan.Dest[S](handoffDest[S]{s}), handoff[S](h))
}

// handoffProtocol is the first version of the node protocol that has handoffs.
const handoffProtocol = protocol.KeepsTypes

// takesHandoffs reports whether peer is known to have handoffProtocol.
func takesHandoffs(n *banyan.Node, peer banyan.Atom) bool { return hooks.KeepsTypes(n, peer) }

var errNoHandoffs = errors.New("the node of the receiver may not understand a handoff")

// handoffDest is a receiver, unless that runs on a node of an earlier release, which would pass a handoff to TermCast.
type handoffDest[S any] struct{ banyan.Via[S] }

// Try implements banyan.Via.
func (d handoffDest[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	t, err := d.Via.Try(ctx, a)
	if err != nil {
		return nil, err
	}
	if !takesHandoffs(banyan.NodeOf(ctx), t.Target().PID().Node) {
		t.End(errNoHandoffs, banyan.Load{})
		return nil, turn.Verdict{Err: errNoHandoffs}
	}
	return t, nil
}

// storesCasts reports whether the turns of the process store their casts. Any goroutine may call it.
func (a *activation) storesCasts() bool { return a.d.saving == transactional && a.d.inRows() }

// StoreCast implements turn.Gate. A constructor runs at each start, so its casts are not stored.
func (a *activation) StoreCast(later context.Context, dest, message any) (stored bool, err error) {
	to, ok := dest.(castReceiver)
	if !ok || !to.declared().inRows() || !a.storesCasts() || a.inConstructor() || a.frozen {
		return false, nil
	}
	content := reflect.ValueOf(message)
	item, err := to.newCast(later, content)
	if err == nil {
		err = a.work().addCast(later, to, item, content)
	}
	if err != nil {
		err = fmt.Errorf("place: %s: a cast to a saved process is stored with the turn: %w", a.name, err)
		a.work().refuseTurn(err)
	}
	return true, err
}

func (w *turnWork) addCast(later context.Context, to castReceiver, item store.Item, content reflect.Value) error {
	a := w.a
	item.From = a.name
	w.identifyCast(&item, content)
	size := item.Size()
	if !w.fits(size) || a.record.Size()+w.storedCasts.size+size > store.MaxCommit {
		return fmt.Errorf("%w: the casts, posts and jobs of one turn can have %d MiB, and each counts about 400 bytes more: "+
			"send the rest from a later turn", ErrStateTooLarge, maxTurnItems>>20)
	}
	if full := a.tenure.outbox.Admits(item, w.due, w.atomic); full != nil {
		return fmt.Errorf("%w: %v", ErrOutboxFull, full)
	}
	item.Urgent = true // after Admits, which would double the limits
	item.IfExists = a.isOwnWork(item)
	item.Anchor = a.newAnchor(item)
	s := &storedCast{item: item, outbox: a.tenure.outbox}
	handOff := func() error { return s.handOff(later, to) }
	if err := a.holdCast(output{cast: handOff, stored: s, to: to.declared().state, size: size}); err != nil {
		return err
	}
	w.ownWork = w.ownWork || item.IfExists && !a.readOnly
	w.itemsSize += size
	w.due++
	w.storedCasts.size += size
	w.storedCasts.items = append(w.storedCasts.items, &s.item)
	return nil
}

// openCasts is the stored casts that a turn holds. They also count as its items.
type openCasts struct {
	items    []*store.Item // of the outputs; their ids may change until they are staged
	unranked []rankedPost
	size     int
}

// forgetCasts is called when the casts leave the open turn, before they are staged.
func (w *turnWork) forgetCasts() {
	w.storedCasts.rank()
	w.itemsSize -= w.storedCasts.size
	w.due -= len(w.storedCasts.items)
	w.storedCasts = openCasts{}
}

// appendCasts appends the posts of outputs to items.
func appendCasts(items []store.Queued, outputs []output) []store.Queued {
	for _, o := range outputs {
		if o.stored != nil {
			items = append(items, store.Queued{Item: o.stored.item})
		}
	}
	return items
}

// holdForHandoff is called when the result of appendCasts has been staged. With mu held, so before its save begins.
func (a *activation) holdForHandoff(outputs []output) {
	behind := 0
	for _, o := range slices.Backward(outputs) {
		if o.stored == nil {
			continue
		}
		behind++
		parcels := a.batches[len(a.batches)-1].parcels
		o.stored.parcel = parcels[len(parcels)-behind]
		a.tenure.outbox.HoldForHandoff(o.stored.parcel)
	}
}

// commitCasts commits the casts of the open turn ahead of it, and returns when they have left. The receipts that tell
// a rerun of this are in the same commit, so a crash cannot separate the two. flush is their number in the run.
func (a *activation) commitCasts(flush int, receipts []store.Receipt) error {
	a.work().storedCasts.reidentifyEarly(flush)
	a.work().forgetCasts()
	a.mu.Lock()
	var casts []output
	a.pending = slices.DeleteFunc(a.pending, func(o output) bool {
		if o.cast != nil {
			casts = append(casts, o)
		}
		return o.cast != nil
	})
	a.commit(nil, store.Changes{Receipts: receipts}, false, casts)
	a.mu.Unlock()
	a.advance()
	return a.drain()
}

// handOff sends the receiver a copy of the post, if it can.
func (s *storedCast) handOff(ctx context.Context, to castReceiver) error {
	c := s.outbox
	if s.parcel == nil { // the process was killed before the commit
		return nil
	}
	position, known := c.BeginHandoff(s.parcel)
	witness, intact := dbHooks.LastCommit(c.p.db)
	if !known || !intact {
		return nil
	}
	post := callOf(&s.item, witness)
	post.Stream = c.stream
	post.Seq = s.parcel.Seq()
	post.Floor = position.Floor
	post.After = position.After
	err := to.handOff(ctx, postHandoff{post, storedTime(c.p.clock.Now().Add(queue.HandoffLife))})
	s.sent = err == nil
	s.withheld = errors.Is(err, errNoHandoffs)
	return err
}

// maxHandoffLoss is how long failed handoffs may take before the rest of a round is left to the outbox. Each can take
// seconds, and the replies of the sender wait behind all of them.
const maxHandoffLoss = time.Second

// handoffRound is the stored casts among the outputs that are released together.
type handoffRound struct {
	lost     time.Duration // spent on handoffs that were not sent
	withheld []*storedCast // since the last call of awaitWithheld
}

// send is activation.sendCast for a stored cast.
func (r *handoffRound) send(a *activation, o output) {
	if r.lost >= maxHandoffLoss {
		o.stored.endHandoff()
		return
	}
	began := time.Now()
	a.sendCast(o)
	switch {
	case o.stored.withheld:
		r.withheld = append(r.withheld, o.stored)
	case !o.stored.sent:
		r.lost += time.Since(began)
	}
}

// awaitWithheld gives the outbox a moment to deliver the casts that had no handoff, so that a reply does not pass them.
func (r *handoffRound) awaitWithheld() {
	for _, s := range r.withheld {
		s.outbox.AwaitDelivery(s.parcel)
	}
	r.withheld = nil
}

// postHandoff is the copy of a post, without the type of its receiver.
type postHandoff struct {
	Post postCall
	// Expires bounds the time for which its sender is in doubt. Later, the post may have become a dead letter.
	Expires int64
}

// handoffName is the wire name of a handoff.
const handoffName = "%banyan_handoff"

// handoff is the cast that carries a postHandoff. It is never needed, so it may be dropped.
type handoff[S any] postHandoff

func (handoff[S]) MessageLabel() string { return "stored cast" }

func (h handoff[S]) WrappedName() string { return h.Post.Name }

// Cast runs the handler. If that fails, the outbox's first attempt gets the error: see unansweredPosts.
func (h handoff[S]) Cast(state S, self *banyan.Self) error {
	a := activationOf(self)
	if a == nil || !a.asTarget().hasRows() {
		return nil
	}
	left := a.clock().Until(h.Expires)
	if left <= 0 || !a.takesHandoff(h.Post) {
		a.createsNothing()
		return nil
	}
	dbHooks.Adopt(a.tenure.p.db, external.Witness{Session: h.Post.Session, Seq: h.Post.Commit}, max(queue.HandoffLife-left, 0))
	a.work().handedOff = true
	var err error
	if d := (delivery[S]{h.Post}); a.machine != nil {
		err = d.handOffTo(a.machine, state, self)
	} else {
		_, err = d.deliver(a, state, self)
	}
	if err != nil {
		hooks.EndTurn(self, err) // the error of a cast would be a crash
	}
	return nil
}

// takesHandoff reports whether a handoff is in order, and no attempt at its post has failed or is postponed.
func (a *activation) takesHandoff(m postCall) bool {
	if _, behaved := a.state.(banyan.Behaved); behaved && a.machine == nil { // it can postpone a post only as a call
		return false
	}
	if id := m.delivery(); a.tenure.unanswered.has(id) || a.machine.heldPost(id) != nil {
		return false
	}
	return a.isInOrder(m)
}

// isInOrder reports whether the post that must precede m has been handled, or is postponed.
func (a *activation) isInOrder(m postCall) bool {
	if m.After == "" {
		return true
	}
	previous := store.Delivery{Stream: m.Stream, Seq: m.After}
	if held := a.machine.heldPost(previous); held != nil {
		return held.failure == nil
	}
	if a.hasStaged(previous) {
		return true
	}
	committed, err := a.hasCommitted(previous, m.Floor)
	return committed && err == nil
}

// awaitCasts delays an attempt at a call from a handler, so that it does not overtake the stored casts of that process.
func awaitCasts(ctx context.Context, to *declaration, key string, attempt banyan.Attempt) error {
	if attempt.Cast || !to.inRows() {
		return nil
	}
	a, _ := hooks.Sender(ctx).(*activation)
	if a == nil || a.standIn != nil || !a.storesCasts() || a.d == to && a.key == key {
		return nil
	}
	if len(a.work().storedCasts.items) > 0 {
		if err := a.Flush(); err != nil {
			return err
		}
	}
	if a.tenure.p.office.pauses.delay(AllWork) > 0 {
		return nil
	}
	deadline, _ := attempt.Deadline()
	if err := a.tenure.outbox.AwaitCasts(ctx, a.name, to.name, key, deadline); err != nil {
		return fmt.Errorf("place: %s: its earlier casts to %s have not arrived: %w", a.name, receiverName(to.name, key), err)
	}
	return nil
}
