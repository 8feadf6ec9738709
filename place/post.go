// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Post sends a durable message to an entity or a singleton. The message takes effect exactly once, despite
// crashes, moves and restarts. Posts from one sender to one receiver are handled in order. Post does not wait for
// the receiver.
//
// When the post commits depends on where Post is called:
//
//   - In a handler of a [Transactional] or [Saved] process, with self or self.Context() as ctx, the post commits with
//     the turn. If Post returns an error, the turn fails, even if the handler ignores the error.
//   - In the function of a db transaction, or with its [db.Tx.Context], the post takes effect once, and only if that
//     transaction commits.
//   - Anywhere else, also in a goroutine that a handler has started, Post returns when the
//     message is durable. If the turn, job, step, log entry or keyed request of ctx runs again, the post is not
//     repeated, and a different one in its place fails with [ErrKeyReused].
//
// The receiver runs the message's Cast method, and the message type must be registered with [banyan.RegisterCast].
// If Cast returns an error or panics, the receiver's turn is rolled back and the post is retried with exponential
// backoff, while later posts from the same sender wait. After [MaxAttempts] failures, the post becomes a
// [DeadLetter].
//
// The receiver, and a sender that posts in a turn, must be Transactional or Saved, and must be stored in the
// database. An encoded message can be up to 1 MiB. Post returns [ErrOutboxFull] if too many earlier posts and jobs
// are still undelivered.
//
// The sender may sleep or be deleted before the delivery. Posts from outside a handler are ordered by the clocks of
// the nodes that sent them. A post from a read-only turn or from Terminate is stored at once.
//
// In a Transactional handler, [banyan.Cast] to such a receiver is stored like a post.
func Post[S any, M banyan.Note[S]](ctx context.Context, to banyan.Dest[S], m M, opts ...PostOption) error {
	ctx = joinTurn(ctx)
	if carry.Users.Load() == 0 {
		return post(ctx, to, m, opts)
	}
	return intercept(ctx, "post", fmt.Sprint(to), m, func(ctx context.Context) error { return post(ctx, to, m, opts) })
}

// inSavedTurn reports whether ctx is the self of a handler of a saved process, or is derived from it. A [Post] with
// such a context commits with the turn.
func inSavedTurn(ctx context.Context) bool {
	a, _ := hooks.LastSender(ctx).(*activation)
	return a != nil && a.d.saving != unsaved
}

// joinTurn lets work with self.Context() commit with the turn, as work with self does. It returns ctx unless it is used
// in a handler whose turn can store work.
func joinTurn(ctx context.Context) context.Context {
	asSelf, gate := hooks.AsSelf(ctx)
	a, _ := gate.(*activation)
	if a == nil || !a.d.inRows() {
		return ctx
	}
	if killed := hooks.Sender(asSelf) == nil; !killed && (a.readOnly || a.frozen) {
		return ctx
	}
	// The writes of such a transaction outlast a turn that fails, and so must the work that belongs to them.
	if usersql.TxOf(ctx) != nil || inUpdate(ctx) {
		return ctx
	}
	return asSelf
}

// JoinTurn is joinTurn.
func (internals) JoinTurn(ctx context.Context) context.Context { return joinTurn(ctx) }

// errTurnKilled refuses the work of a handler that outlives its process. The turn will not commit and may be repeated,
// so work that was stored without it would take effect twice.
var errTurnKilled = fmt.Errorf("the turn cannot commit, because its process was %w", banyan.ErrKilled)

// intercept runs the storing of a message inside the interceptor.
func intercept(ctx context.Context, kind, to string, message any, store func(context.Context) error) error {
	err := hooks.Intercept(ctx, banyan.Step{Kind: kind, To: to, Message: message}, store)
	if a, _ := hooks.Sender(ctx).(*activation); err != nil && a != nil {
		a.work().refuseTurn(err)
	}
	return err
}

// refuseTurn makes the open turn fail, even if its handler ignores err.
func (w *turnWork) refuseTurn(err error) {
	a := w.a
	if w.refused == nil && !a.frozen && a.d.saving.gated() {
		w.refused = err
	}
}

func post[S any, M banyan.Note[S]](ctx context.Context, to banyan.Dest[S], m M, opts []PostOption) error {
	if joined, err := postWithTx(ctx, to, m, opts); joined {
		return err
	}
	receiver, item, err := newPost(ctx, to, m)
	return dispatchPost(ctx, receiver, item, m, combine(opts), err)
}

// dispatchPost stores a post that is not part of a db transaction. err is that of making the item.
func dispatchPost(ctx context.Context, to target, item store.Item, m any, o postOptions, err error) error {
	message := reflect.ValueOf(m)
	row := txRow{to: to, item: item, content: message, query: message, key: o.key}
	keyed := err == nil && o.key.ID != ""
	if keyed { // each run stores it, and its receiver handles the first
		row.item.ID = rand.Text()
		err = row.wrapKey(ctx)
	}
	tx := usersql.TxOf(ctx)
	if a, _ := hooks.Sender(ctx).(*activation); tx == nil && a != nil && a.d.saving != unsaved {
		o.content = message
		return a.work().enqueueItem("post", row.item, o, err)
	}
	switch {
	case keyed && err != nil:
	case tx == nil && inSavedTurn(ctx):
		err = errTurnKilled
	case err != nil:
	case tx != nil:
		err = row.postIncoming(ctx, tx, o)
	default:
		err = row.postDetached(ctx, o)
	}
	if err != nil {
		return fmt.Errorf("place: post %T: %w", m, err)
	}
	return nil
}

// postDetached stores a post with a transaction of its own. If it has a key, its item has the stamp.
func (r txRow) postDetached(ctx context.Context, o postOptions) error {
	p := r.to.p
	if err := o.applyTo(&r.item, p.clock); err != nil {
		return err
	}
	if r.key.ID != "" {
		return p.commitPost(ctx, r.to, r.item, nil)
	}
	failed, err := identifyDetached(ctx, nil, &r.item, "", r.content)
	if err != nil {
		return err
	}
	_, err = atMostOnce(ctx, r.to.name(), r.content, func() (bool, error) {
		return true, addItemOnce(ctx, r.item, "", func() error { return p.postAlone(ctx, r.to, r.item, r.content) })
	})
	if err != nil {
		failed()
	}
	return err
}

// PostTx is like [Post], but adds the message to a transaction of the node's database. The message is sent if and
// only if tx commits. The context of tx must carry the node, as one from [banyan.Node.Context] does.
func PostTx[S any, M banyan.Note[S]](tx *db.Tx, to banyan.Dest[S], m M, opts ...PostOption) error {
	if carry.Users.Load() == 0 {
		return postTx(tx.Context(), tx, to, m, opts)
	}
	return intercept(tx.Context(), "post", fmt.Sprint(to), m, func(ctx context.Context) error { return postTx(ctx, tx, to, m, opts) })
}

func postTx[S any, M banyan.Note[S]](ctx context.Context, tx *db.Tx, to banyan.Dest[S], m M, opts []PostOption) error {
	receiver, item, err := newPost(ctx, to, m)
	if err == nil {
		err = combine(opts).applyTo(&item, receiver.p.clock)
	}
	if err == nil {
		_, err = identifyDetached(ctx, tx, &item, "", reflect.ValueOf(m))
	}
	row := txRow{to: receiver, item: item, content: reflect.ValueOf(m), query: reflect.ValueOf(m), key: combine(opts).key}
	if err == nil {
		err = row.writeNow(ctx, tx)
	}
	if err != nil {
		return fmt.Errorf("place: post %T: %w", m, err)
	}
	return nil
}

// PostOption configures a single post or job. Pass it to [Post], [PostTx], [Job.Add], [Job.Enqueue] or
// [Job.EnqueueOnce]. The options are [After], [Named], [Urgent] and [Once].
type PostOption interface{ asPostOptions() postOptions }

func (o postOptions) asPostOptions() postOptions { return o }

type postOptions struct {
	key           turn.Key
	content       reflect.Value // the message or the argument of what a turn adds
	delay         time.Duration
	name          string
	named, urgent bool
	overtakes     bool   // see UrgentPost
	label         string // see LabeledPost
	firstDue      int64  // of a job that was due before it was added, or 0
}

// After applies to a post or a job. It delays the post or job until d after it is added. A delayed post is ordered
// among its sender's other posts by the time at which it is due.
func After(d time.Duration) PostOption { return postOptions{delay: d} }

// Named applies to a job, or to a post that is sent in a turn. It sets a name of 1 to 200 bytes, which can later
// be passed to [Cancel] or [Job.Cancel]. An earlier job or post that the same process added with this name is
// canceled.
func Named(name string) PostOption { return named(name) }

func named(name string) postOptions { return postOptions{name: name, named: true} }

// Urgent applies to a job. It lets the job start before all waiting jobs of the same type that are not urgent.
// [Post] returns an error if it is given this option.
func Urgent() PostOption { return postOptions{urgent: true} }

// UrgentPost lets a post overtake those of its sender that do not have this option.
func (internals) UrgentPost() PostOption { return postOptions{overtakes: true} }

// combine merges options. Of two of the same sort, the later applies.
func combine(opts []PostOption) (all postOptions) {
	for _, option := range opts {
		if option == nil {
			continue
		}
		o := option.asPostOptions()
		if o.key.ID != "" {
			all.key = o.key
		}
		if o.delay > 0 {
			all.delay = o.delay
		}
		all.overtakes = all.overtakes || o.overtakes
		all.label = cmp.Or(o.label, all.label)
		all.firstDue = cmp.Or(o.firstDue, all.firstDue)
		all.urgent = all.urgent || o.urgent
		if o.named {
			all.name, all.named = o.name, true
		}
	}
	return all
}

func (o postOptions) check() error {
	if o.named && (o.name == "" || len(o.name) > maxKey) {
		return fmt.Errorf("invalid name %.50q for place.Named: use 1 to %d bytes", o.name, maxKey)
	}
	return nil
}

// applyTo changes an item, whose From is set if it has a sender.
func (o postOptions) applyTo(item *store.Item, clock *wallclock.Clock) error {
	item.Named, item.Urgent = o.name, o.urgent || o.overtakes
	item.Label = o.label
	if o.delay > 0 {
		item.Due = storedTime(clock.Now().Add(o.delay))
	}
	if item.To == "" {
		item.FirstDue = cmp.Or(o.firstDue, item.Due, clock.Now().UnixMicro())
	}
	switch {
	case o.urgent && item.To != "":
		return errors.New("place.Urgent is for jobs: posts keep their order")
	case o.named && item.From == "":
		return errors.New("place.Named needs a sender: post from a handler, with self")
	}
	return o.check()
}

const maxItem = 1 << 20

// newItem returns an item without an id: see identity.go. what names v in an error.
func newItem(ctx context.Context, what, name string, v reflect.Value) (store.Item, error) {
	carried, err := carry.From(ctx)
	item := store.Item{Name: name, Carried: string(carried)}
	if err != nil {
		return item, err
	}
	item.Data, err = codec.MarshalWithin(v, codec.Limit{Bytes: maxItem, What: what})
	return item, asCodecError(err)
}

func newPost[S any, M banyan.Note[S]](ctx context.Context, to banyan.Dest[S], m M) (t target, item store.Item, err error) {
	r, ok := to.(receiver)
	if !ok {
		return t, item, fmt.Errorf("the destination is a %T: use an entity or a singleton", to)
	}
	return newPostOf[S](ctx, r, reflect.ValueOf(m))
}

// newPostOf returns a post to a receiver whose state is an S.
func newPostOf[S any](ctx context.Context, to receiver, m reflect.Value) (t target, item store.Item, err error) {
	t, err = to.locate(ctx)
	if err != nil {
		return t, item, err
	}
	if t.c != nil {
		return t, item, fmt.Errorf("%w: a client cannot post: call the receiver with place.Once", errors.ErrUnsupported)
	}
	if err := t.checkRows("a post"); err != nil {
		return t, item, err
	}
	if _, entity := to.(*Entity[S]); entity {
		if err := checkKey(t.d.name, t.key); err != nil {
			return t, item, err
		}
	}
	item, err = newMessage[S](ctx, m)
	shard := t.space.Address(t.part)
	item.To = t.d.name
	item.Key = t.key
	item.ToSpace = shard.Space
	item.ToSlot = shard.Slot
	return t, item, err
}

// newMessage returns a post to a process whose state is an S, without a receiver.
func newMessage[S any](ctx context.Context, v reflect.Value) (item store.Item, err error) {
	if !v.IsValid() {
		return item, errors.New("the message is nil")
	}
	name, fields := castName(v.Type())
	if l, known := leftover.New[S](name, fields); !known || reflect.TypeOf(l.Note).Elem() != v.Type() {
		return item, fmt.Errorf("%w: call banyan.RegisterCast[%v](\"%%name\")", banyan.ErrNotRegistered, v.Type())
	}
	item, err = newItem(ctx, "the message", name, v)
	item.Fields = fields
	return item, err
}

// castName returns the arguments with which leftover.New finds a type, if that is registered.
func castName(t reflect.Type) (name string, fields int) {
	name, form, ok := typereg.Name(t)
	switch {
	case form == typereg.Struct:
		return "%" + name, 0
	case ok:
		return name, typereg.Fields(t)
	}
	return name, 0
}

// enqueueItem adds a post or job to the open turn. If there is an error, the turn will fail.
func (w *turnWork) enqueueItem(what string, item store.Item, o postOptions, err error) error {
	a := w.a
	if err == nil {
		_, err = writingTurn(a.self)
	}
	if err == nil {
		err = a.asTarget().checkRows("a " + what)
	}
	item.From = a.name
	if err == nil {
		err = o.applyTo(&item, a.clock())
	}
	if err == nil && item.ID == "" {
		w.identify(&item, o.content)
	}
	if err == nil && !w.fits(item.Size()) {
		err = fmt.Errorf("%w: the posts and jobs of one turn can have %d MiB, and each counts about 400 bytes more: send the "+
			"rest from a later turn", ErrStateTooLarge, maxTurnItems>>20)
	}
	addedBefore := a.inConstructor() && a.record.Exists && !w.hasCanceled(item.Named) // see activation_opening.go
	if err == nil && item.Due == 0 && !addedBefore {                                  // a delayed item does not add to the backlog until it is due
		if full := a.tenure.outbox.Admits(item, w.due, w.atomic); full != nil {
			err = fmt.Errorf("%w: %v", ErrOutboxFull, full)
		}
	}
	if err != nil {
		err = fmt.Errorf("place: %s: %s: %w", a.name, what, err)
		w.refuseTurn(err)
		return err
	}
	if addedBefore {
		return nil
	}
	if item.Due == 0 {
		w.due++
	}
	item.IfExists = a.isOwnWork(item)
	item.Anchor = a.newAnchor(item)
	w.ownWork = w.ownWork || item.IfExists || a.inConstructor() && a.kind == nil
	if item.Named != "" {
		w.rename(item.Named, item)
	}
	w.addItems(item.Size(), store.Queued{Item: item})
	return nil
}

const maxTurnItems = 3 << 20

// postAlone stores a post that is not part of a turn or a transaction.
func (p *Placer) postAlone(ctx context.Context, to target, item store.Item, message reflect.Value) (err error) {
	defer func() { recordEffect(ctx, err, liveRun(ctx) != nil) }()
	if liveRun(ctx) == nil { // a turn has journaled it
		return p.commitPost(ctx, to, item, nil)
	}
	sent, err := txRow{to: to, item: item, content: message}.sentRows(ctx, nil)
	if err != nil {
		return err
	}
	err = p.commitPost(ctx, to, item, sent)
	sent.endWrite(err)
	return err
}

// commitPost is postIn with a transaction of its own, whose outcome it finds out. sent may be nil.
func (p *Placer) commitPost(ctx context.Context, to target, item store.Item, sent *sentRows) error {
	err := friend.Of[db.DB]().Update(ctx, p.db, func(tx *db.Tx) error { return p.postUnlessSent(tx, to, item, sent) })
	if unknown, ok := errors.AsType[*db.UnknownError](err); ok {
		// The caller's context may have expired, and that may be why the outcome is unknown.
		ctx, cancel := context.WithTimeout(p.life, store.Timeout)
		defer cancel()
		committed, failed := p.db.Outcome(ctx, unknown.ID)
		if committed || failed != nil {
			p.office.notify(to, to.space.Address(to.part)) // OnCommit has not
		}
		switch {
		case failed == nil && committed:
			return nil
		case failed == nil:
			return fmt.Errorf("%w: %s", banyan.ErrNotDelivered, err.Error())
		}
	}
	return err
}

func errStalled(to target) error {
	return fmt.Errorf("%w: posts to the shard of %s have been waiting for more than %v", ErrOutboxFull, to.name(), maxPostedAge)
}

// postUnlessSent is postIn, unless an earlier run has stored the post. sent may be nil.
func (p *Placer) postUnlessSent(tx *db.Tx, to target, item store.Item, sent *sentRows) error {
	sent = sent.markPost(&item)
	if repeated, err := sent.write(tx, p.store); repeated || err != nil {
		return err
	}
	return p.postIn(tx, to, item)
}

// postIn writes a post into the shard of its receiver, whose holder then delivers it like its own.
func (p *Placer) postIn(tx *db.Tx, to target, item store.Item) error {
	shard := to.space.Address(to.part)
	if p.office.stalled(shard) {
		return errStalled(to)
	}
	tx.OnCommit(func() { p.office.notify(to, shard) })
	return p.store.Post(tx, shard, p.office.nextTime(), item)
}

// Cancel cancels the job, post or reminder that the calling process has scheduled under name. Jobs and posts get
// their names from [Named]. The cancellation commits with the turn. Cancel returns nil if nothing has that name.
//
// A job that is already running, or a post that is being delivered, is not retried after Cancel. The current
// attempt continues, unless the job is [Interruptible]. A [DeadLetter] cannot be canceled or replaced by its name, even
// after it has been retried.
func Cancel(self *banyan.Self, name string) error {
	a, err := writingTurn(self)
	if err == nil && !a.d.saving.gated() {
		err = a.asTarget().checkRows("Cancel")
	}
	if err != nil {
		return fmt.Errorf("place: cancel %q: %w", name, err)
	}
	if a.key != "" {
		if err := Remind(self, name, time.Time{}, nil); err != nil {
			return err
		}
	}
	if a.asTarget().hasRows() && named(name).check() == nil {
		a.work().rename(name, store.Item{})
	}
	return nil
}

// rename gives a name to an item of the open turn, or with a zero item to none.
func (w *turnWork) rename(name string, to store.Item) {
	a := w.a
	// An item changes rows as it progresses, so a turn cannot be sure to delete it. The row of the name has the id of
	// the current item instead, and any other is dropped before its next attempt.
	row := store.NameRow(a.key, name)
	holder := store.Item{ID: to.ID, Instance: to.Instance, Due: to.Due, Anchor: to.Anchor}
	rows := []store.Queued{{Item: holder, Row: row, Direct: true, Delete: to.ID == ""}}
	var old store.Item
	unread := aside(a.self, func(ctx context.Context) (err error) {
		old, err = a.tenure.store.Item(ctx, row)
		return err
	})
	switch {
	case unread != nil: // a delayed item takes up space until it is due
	case old.Due == 0:
	case old.Anchor != "" && a.clock().Until(old.Due) <= 0: // it may be running, and its reply needs the anchor
	default:
		rows = append(rows, store.Queued{Row: old.Delayed(old.ID).Row, Direct: true, Delete: true})
		w.removeAnchor(old.Anchor)
	}
	w.addItems(len(rows)*(rows[0].Size()+maxKey+len(name)), rows...)
}
