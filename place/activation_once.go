// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A call with a stamp takes effect once, because its outcome commits with its effect, and a repeat gets that outcome.
// The outcome of a numbered call that changed the record goes into the record. All others get a receipt row. A numbered
// call without an effect needs neither, since nobody has seen its first outcome: its repeat runs the handler again.

// callLedger has the stamped calls of an activation whose outcomes are not staged yet.
type callLedger struct {
	a *activation
	// Guarded by activation.mu.
	served     []*stampedCall         // by the open turn
	deferred   *deferredCalls         // nil until a turn ends without answering its call
	journaling map[string]*pace.Latch // the entries of the journal that a run is looking up or committing
	// resent has the latest numbered calls that were resent: their first attempt may still arrive. It belongs to the
	// turns, and is nil until there is one.
	resent *resentCalls
}

// hasOpen reports whether a commit may have to store an outcome. With mu held.
func (l *callLedger) hasOpen() bool { return len(l.served)+l.deferred.len() > 0 }

// abandon forgets the calls of a turn that was cut short, and returns what waiting does. With mu held.
func (l *callLedger) abandon() []output {
	repeats := l.waiting()
	l.served = nil
	return repeats
}

type (
	resentCalls struct{ latest []callNumber }
	callNumber  struct{ caller, seq uint64 }
)

// has may be called on nil.
func (r *resentCalls) has(n callNumber) bool { return r != nil && slices.Contains(r.latest, n) }

func (l *callLedger) noteResent(n callNumber) {
	if l.resent == nil {
		l.resent = &resentCalls{}
	}
	latest := l.resent.latest
	l.resent.latest = append(latest[max(len(latest)-maxHeld, 0):], n)
}

// stampedCall is a call whose handler has been called, until its outcome is staged.
type stampedCall struct {
	stamp
	text    string // the encoded stamp
	expires time.Time
	cause   cause
	// earlier is the stored outcome of a call that runs as a probe, or nil.
	earlier []byte
	// request answers a probe whose handler has deferred its reply.
	request turn.Stamped
	// hasReceipt says that its position has a receipt already, which a temporary error leaves as it is.
	hasReceipt bool
	// storedExpiry is that of the receipt at its position if it is late enough, or 0. A call that polls keeps it,
	// because each new expiry has a row of its own.
	storedExpiry int64
	// replaces says that the call has a stored outcome, which says that neither it nor its own calls changed anything.
	replaces bool
	moved    bool // its id is not that in text: see findElsewhere

	// Guarded by activation.mu.
	reply    turn.Stamped // nil until it is answered
	outcome  []byte       // nil until it is encoded
	recorded bool         // a receipt says that it took effect and has no reply yet
	inRecord bool         // its outcome is in the record
	stored   bool         // its outcome is staged, there or in a receipt
	waiters  []turn.Stamped
	// postponed says that a Behaviour keeps it. Unless its turn fails, the ledger forgets it then.
	postponed bool
}

func (c *stampedCall) keepUntil(t time.Time) {
	if t.After(c.expires) {
		c.expires = t
	}
}

// These replace outcomeError and outcomeValue in the receipt of a nested call that had no effect.
const (
	outcomeRefusal   = 'n'
	outcomeUnchanged = 'u'
)

const (
	maxOutcome       = 1 << 20
	maxInlineOutcome = 1 << 10
	maxInlineCalls   = 32 << 10 // bytes in one record
	maxRepeats       = 1000     // that wait for one call
)

// Repeated implements turn.Gate.
func (a *activation) Repeated(r turn.Stamped) bool {
	return a.standIn == nil && a.calls.receive(r) // the calls of a stand-in have no effect
}

// receive reports whether a call is answered without its handler. If not, it becomes the cause of the open turn.
func (l *callLedger) receive(r turn.Stamped) (repeated bool) {
	a := l.a
	c := &stampedCall{text: r.Stamp()}
	var err error
	c.stamp, err = parseStamp(c.text)
	a.tenure.p.acked.add(c.caller, c.acks)
	if err != nil {
		err = fmt.Errorf("invalid stamp: %w", err)
	} else if rows := a.asTarget().hasRows(); !rows && (c.resent || c.sort == stampOnce) {
		err = a.asTarget().checkRows("a call that takes effect once")
	} else if c.causeOnly || !rows { // without rows, the caller's build may declare it differently
		a.cause.Store(c.open(a))
		return false
	}
	var found store.Receipt
	if err == nil {
		var waits bool
		found, waits, err = l.findCall(c, r)
		if waits {
			return true
		}
	}
	if err == nil && found.Outcome == nil && (found.ID != "" || a.record.Restored != 0) {
		err = l.keepUndoneLineage(&c.stamp)
	}
	if err == nil && c.ofProbe && found.Outcome == nil && c.earlier == nil {
		err = errProbeFailed
	}
	if err == errDiverged && found.Outcome != nil { // or else a later run could make the other call
		l.renew(c, found)
	}
	switch {
	case errors.Is(err, errLookup):
		r.Fail(err) // the caller sends it again
		return true
	case err != nil:
		r.Set(func(any) error { return fmt.Errorf("place: %s: %w", a.name, err) })
	case found.Outcome != nil:
		a.createsNothing()
		replay(r, found.Outcome)
		if c.replaysNoEffect(a, found) {
			r.Unchanged()
		}
		l.renew(c, found)
	default:
		if c.sort == stampOnce {
			c.ttl = max(c.ttl, a.d.keepsReceipts())
		}
		c.open(a)
		if c.earlier != nil {
			a.work().atomic = true
			c.request = r
		}
		l.serve(c)
		return false
	}
	a.mu.Lock()
	killed, reason := a.phase >= flushing, a.reason
	if !killed {
		a.pending = append(a.pending, output{reply: r, turn: a.turn})
	}
	a.mu.Unlock()
	if killed {
		r.Fail(reason)
	}
	return true
}

// isOfRequest reports whether a request has made the call itself, without an option.
func (s *stamp) isOfRequest() bool {
	return s.sort == stampDerived && s.work == "" && s.stableID == s.id
}

// replaysNoEffect reports whether a call gets the stored outcome of a turn that has changed nothing. The report must be
// the same as for the first attempt.
func (c *stampedCall) replaysNoEffect(a *activation, found store.Receipt) bool {
	switch found.Outcome[0] {
	case outcomeUnchanged:
		return true
	case outcomeRefusal:
		return !parseDetail(found.Detail).callsChanged
	}
	return c.sort == stampOnce && a.d.saving == transactional && found.Outcome[0] == outcomeError
}

// open sets the times of a call whose handler is about to run, and returns its cause.
func (c *stampedCall) open(a *activation) *cause {
	c.expires = a.clock().Now().Add(c.ttl)
	c.cause = cause{a: a, call: c, lineage: c.lineage, until: time.Now().Add(c.ttl), work: c.work, workTTL: c.workTTL}
	c.cause.reopensAll = c.replaces && !c.resent // if it is resent, this run may have had an effect already
	return &c.cause
}

// mayHaveAnswered reports whether a nested call, or one with a key, may be a repeat. To refuse it as not delivered
// would hide its effect from a caller that is running again.
func (l *callLedger) mayHaveAnswered(text string) bool {
	a := l.a
	if text == "" || text[0] == byte(stampNumbered) || !a.asTarget().hasRows() {
		return false
	}
	s, err := parseStamp(text)
	if err != nil || s.causeOnly {
		return false
	}
	found, err := l.receiptOf("", &s)
	return err != nil || found.Outcome != nil
}

// withdraw is called when the open turn postpones its call. That has not taken effect, so it gets no receipt, and its
// next run is like a repeat.
func (l *callLedger) withdraw(c *stampedCall) {
	a := l.a
	a.mu.Lock()
	defer a.mu.Unlock()
	c.postponed = true
	if l.deferred.get(&c.stamp) == c { // Flush has committed a part of its turn
		l.deferred.remove(&c.stamp)
		l.served = append(l.served, c)
	}
}

func (l *callLedger) serve(c *stampedCall) {
	a := l.a
	a.cause.Store(&c.cause)
	a.mu.Lock()
	defer a.mu.Unlock()
	l.served = append(l.served, c)
}

// expiresSoon reports whether a receipt must be written again to last for about ttl.
func (l *callLedger) expiresSoon(found store.Receipt, ttl time.Duration) bool {
	return found.Expires < storedTime(l.a.clock().Now().Add(ttl-min(ttl/4, time.Hour)))
}

// renew extends the receipt of a call whose cause is still retried.
func (l *callLedger) renew(c *stampedCall, found store.Receipt) {
	a := l.a
	if c.sort != stampDerived && c.work == "" {
		return
	}
	id, ttl := c.lastingReceipt()
	if !l.expiresSoon(found, ttl) {
		return
	}
	found.ID, found.Expires = id, storedTime(a.clock().Now().Add(ttl))
	if a.record.Size()+a.entry.ReceiptSize(found) > store.MaxCommit { // the reply may be lost, but not the receipt
		found.Outcome, found.Detail = unknownOutcome, ""
	}
	a.work().addReceipts(found)
	if pointer, needed := pointerTo(&c.stamp, found); needed && c.isOwn(found) {
		a.work().addReceipts(pointer)
	}
}

var (
	errLookup = errors.New("its receipts cannot be read")
	errEnded  = errors.New("the caller has abandoned this call")
)

// findCall returns the receipt of an earlier attempt at c. If that has not been answered yet, r waits for it.
func (l *callLedger) findCall(c *stampedCall, r turn.Stamped) (found store.Receipt, waits bool, err error) {
	a := l.a
	if c.sort == stampNumbered {
		outcome, ended := a.record.Calls.Find(c.caller, c.seq)
		if ended {
			return found, false, errEnded
		}
		// A first attempt is a repeat only if it has been overtaken by a later one.
		number := callNumber{c.caller, c.seq}
		if outcome != nil || !c.resent && !l.resent.has(number) {
			return store.Receipt{Outcome: outcome}, false, nil
		}
		l.noteResent(number)
	}
	waits, err = l.waitForFirst(c, r)
	if waits || err != nil {
		return found, waits, err
	}
	found, err = l.receiptOf("", &c.stamp)
	if position := c.position(); err == nil && c.rank > 0 && !c.isOwn(found) && (!c.first || isTaken(found)) {
		found, err = l.findElsewhere(c, found)
		c.moved = c.position() != position
		if err == nil && c.moved {
			waits, err = l.waitForFirst(c, r)
			if waits {
				return found, true, nil
			}
		}
	}
	if err != nil || !isTaken(found) {
		return found, false, err
	}
	same := c.isOwn(found)
	c.bound = isBound(found) && same
	if c.sort == stampDerived && !l.expiresSoon(found, c.ttl) {
		c.storedExpiry = found.Expires
	}
	c.hasReceipt = found.Outcome != nil || c.storedExpiry != 0
	if isBound(found) && !same && !c.idempotent {
		return found, false, c.mismatch()
	}
	if found.Outcome == nil {
		return store.Receipt{}, false, nil
	}
	switch kind := found.Outcome[0]; {
	case c.reopen && (kind == outcomeRefusal || kind == outcomeUnchanged):
		c.replaces = kind == outcomeUnchanged && parseDetail(found.Detail).rank > 0 // 116a1a9d has not looked at its calls
		return store.Receipt{}, false, nil
	case c.idempotent && (!same || kind == outcomeUnknown):
		return store.Receipt{}, false, nil
	case !same && kind == outcomeUnchanged && c.isOfRequest(): // such as the lookup of another user's session
		return store.Receipt{}, false, nil
	case !same:
		err = c.mismatch()
	case kind == outcomeUnchanged && a.mayProbe(c):
		c.earlier = found.Outcome
		return store.Receipt{}, false, nil
	}
	return found, false, err
}

// receiptOf is findReceipt for all ids that the receipt of a call may have.
func (l *callLedger) receiptOf(prefix string, s *stamp) (found store.Receipt, err error) {
	lasting, _ := s.lastingReceipt()
	for _, id := range slices.Compact([]string{lasting, s.receiptID(), s.legacyReceiptID()}) {
		r, err := l.findReceipt(prefix+id, s)
		if err != nil || r.Outcome != nil {
			return r, err
		}
		if !isBound(found) {
			found = r
		}
	}
	return found, nil
}

// withCopy returns a receipt, and its copy if the stored work behind s needs one.
func (l *callLedger) withCopy(prefix string, s *stamp, r store.Receipt) []store.Receipt {
	list := []store.Receipt{r}
	if id, ttl := s.lastingReceipt(); s.workTTL > 0 {
		r.ID, r.Expires = prefix+id, storedTime(l.a.clock().Now().Add(ttl))
		list = append(list, r)
	}
	return list
}

func (s *stamp) mismatch() error {
	if s.sort == stampOnce {
		return fmt.Errorf("%w: %q", ErrKeyReused, s.id)
	}
	return errDiverged
}

// waitForFirst makes r wait for an earlier attempt at c that has not been answered yet, if there is one.
func (l *callLedger) waitForFirst(c *stampedCall, r turn.Stamped) (waits bool, err error) {
	a := l.a
	a.mu.Lock()
	defer a.mu.Unlock()
	id := c.receiptID()
	first := l.deferred.get(&c.stamp)
	for _, served := range l.served {
		if served.receiptID() == id {
			first = served
		}
	}
	switch {
	case first == nil || a.phase >= flushing || first.reply == nil && storedTime(first.expires) < l.receiptHorizon():
		return false, nil
	case !c.idempotent && !c.matches(first.fingerprint):
		return false, c.mismatch()
	}
	if len(first.waiters) == maxRepeats { // the caller of the oldest has probably given up
		a.pending = append(a.pending, output{reply: replaced{first.waiters[0], banyan.ErrTimeout}})
		first.waiters = first.waiters[1:]
	}
	first.waiters = append(first.waiters, r)
	return true, nil
}

// findReceipt returns the staged or stored receipt with an id, which belongs to s. It is zero if there is none, and
// has no outcome if it has been withdrawn or set aside. Any goroutine may call it.
func (l *callLedger) findReceipt(id string, s *stamp) (store.Receipt, error) {
	a := l.a
	a.mu.Lock()
	for _, b := range slices.Backward(a.batches) {
		for _, receipt := range slices.Backward(b.Receipts) {
			if receipt.ID == id && !s.ofOtherInstance(receipt) {
				a.mu.Unlock()
				return receipt, nil
			}
		}
	}
	a.mu.Unlock()
	var stored store.Receipt
	if err := aside(a.self, func(ctx context.Context) (err error) {
		stored, err = l.storedReceipt(ctx, id, s)
		return err
	}); err != nil {
		return store.Receipt{}, fmt.Errorf("%w: %w", errLookup, err)
	}
	return stored, nil
}

// storedReceipt is findReceipt for committed receipts. An expired one still counts unless its id may be used again.
func (l *callLedger) storedReceipt(ctx context.Context, id string, s *stamp) (store.Receipt, error) {
	a := l.a
	r, ok, err := a.entry.Receipt(ctx, id)
	if err != nil || !ok || s.ofOtherInstance(r) {
		return store.Receipt{}, err
	}
	if len(r.Outcome) == 0 {
		if !isBound(r) {
			return store.Receipt{ID: id}, nil
		}
		r.Outcome = nil
	}
	if s.reusable() && a.clock().Expired(r.Expires, max(s.ttl, a.d.keepsReceipts())) {
		return store.Receipt{}, nil
	}
	return r, nil
}

// answered finds the call that a reply belongs to, or returns nil. The outcome of a deferred reply is encoded at once.
func (l *callLedger) answered(reply turn.Reply, direct bool) *stampedCall {
	a := l.a
	r, ok := reply.(turn.Stamped)
	if !ok {
		return nil
	}
	direct = direct && a.d.saving == transactional // with Saved, Flush may have deferred the call
	var outcome []byte
	if !direct {
		outcome = encodeOutcome(r.Result())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	var c *stampedCall
	if i := slices.IndexFunc(l.served, func(c *stampedCall) bool { return c.text == r.Stamp() }); i >= 0 {
		c = l.served[i]
	} else if s, err := parseStamp(r.Stamp()); err == nil {
		c = l.deferred.sentAs(&s, r.Stamp())
	}
	if c == nil || c.reply != nil {
		return nil
	}
	c.reply, c.outcome = r, outcome
	return c
}

// encodeReplies encodes the outcomes that the open turn may have to store, or with all each one. It puts those that fit
// into next, which may be nil.
func (l *callLedger) encodeReplies(next *store.Record, all bool) {
	a := l.a
	var room [1]*stampedCall
	a.mu.Lock()
	served, effect := append(room[:0], l.served...), all || hasEffect(next, a.work().changes, a.pending)
	a.mu.Unlock()
	for _, c := range served {
		a.mu.Lock()
		r, needed := c.reply, c.outcome == nil && (effect || c.sort != stampNumbered || len(c.waiters) > 0)
		a.mu.Unlock()
		if r == nil || !needed {
			continue
		}
		outcome := encodeOutcome(r.Result())
		inRecord := c.sort == stampNumbered && next != nil && next.Exists && len(outcome) <= maxInlineOutcome &&
			len(next.Data) < maxOutcome && next.Calls.Size() < maxInlineCalls
		if inRecord {
			next.Calls = next.Calls.With(store.Caller{ID: c.caller, Window: c.window, Expires: storedTime(c.expires)},
				store.Reply{Seq: c.seq, Outcome: outcome}, l.callHorizon(), a.tenure.p.acked.has)
		}
		a.mu.Lock()
		c.outcome, c.inRecord = outcome, inRecord
		a.mu.Unlock()
	}
}

// hasEffect reports whether repeating a turn with this result would do something twice.
func hasEffect(next *store.Record, changes store.Changes, outputs []output) bool {
	return next != nil || !changes.Empty() || slices.ContainsFunc(outputs, func(o output) bool { return o.cast != nil })
}

// settle adds the receipt of an answered call to changes, and returns the replies to the repeats that wait for it.
// With mu held.
func (l *callLedger) settle(c *stampedCall, effect bool, changes *receipts) (replies []output) {
	a := l.a
	l.deferred.remove(&c.stamp)
	l.served = slices.DeleteFunc(l.served, func(served *stampedCall) bool { return served == c })
	if c.sort == stampOnce { // the retention counts from the reply
		c.keepUntil(a.clock().Now().Add(a.d.keepsReceipts()))
	}
	effect = effect || c.recorded
	switch {
	case c.sort != stampDerived || effect:
	case c.outcome[0] == outcomeError:
		c.outcome = append([]byte{outcomeRefusal}, c.outcome[1:]...)
	case c.outcome[0] == outcomeValue && !c.cause.changed.Load():
		c.outcome = append([]byte{outcomeUnchanged}, c.outcome[1:]...)
	}
	if (c.sort == stampDerived || a.d.saving == transactional) && !effect && !c.cause.changed.Load() {
		c.reply.Unchanged()
	}
	c.stored = c.inRecord || effect || c.sort != stampNumbered && c.outcome[0] != outcomeRetry
	if c.rank > 0 && c.outcome[0] == outcomeUnknown && !effect && !c.cause.changed.Load() {
		c.stored = false // it is a read whose reply is too large, and which can be made again
	}
	c.bound = c.bound || c.rank > 0 && !effect && (c.cause.idUsed.Load() || c.cause.changed.Load())
	c.callsChanged = !effect && c.cause.changed.Load()
	if c.stored && !c.inRecord {
		changes.add(c, c.outcome)
		changes.list = append(changes.list, c.cause.dropTrail()...)
	} else if c.bound && !c.hasReceipt {
		changes.add(c, nil)
	}
	for _, r := range c.waiters {
		replies = append(replies, output{reply: replayed{r, c.outcome}})
	}
	c.waiters = nil
	return replies
}

// keepUnanswered keeps the calls of the open turn that have no reply yet. With mu held.
func (l *callLedger) keepUnanswered(effect bool, changes *receipts) {
	l.deferred.prune(l.receiptHorizon)
	for _, c := range l.served {
		if c.postponed {
			if c.recorded {
				changes.add(c, nil)
			}
			continue
		}
		if l.deferred == nil {
			l.deferred = &deferredCalls{byID: map[string]*stampedCall{}}
		}
		l.deferred.put(c)
		if effect {
			c.recorded = true
			changes.add(c, unknownOutcome)
		}
	}
	clear(l.served)
	l.served = l.served[:0]
}

// receipts collects those of one commit.
type receipts struct {
	entry *store.Entry
	list  []store.Receipt
	room  int // what the commit has left for them
}

// add leaves out an outcome that does not fit. A repeat then learns only that the call has taken effect.
func (r *receipts) add(c *stampedCall, outcome []byte) {
	receipt := store.Receipt{ID: c.receiptID(), Expires: storedTime(c.expires), Digest: c.digest, Detail: c.storedDetail(), Outcome: outcome}
	if c.storedExpiry != 0 && len(outcome) > 0 && (outcome[0] == outcomeUnchanged || outcome[0] == outcomeRefusal) {
		receipt.Expires = c.storedExpiry
	}
	if r.entry.ReceiptSize(receipt) > r.room { // a repeat must then have the very same message
		receipt.Detail = ""
	}
	first := len(r.list) == 0 && len(outcome) <= maxInlineOutcome // store.MaxCommit leaves that much
	if !first && r.entry.ReceiptSize(receipt) > r.room/2 {
		receipt.Outcome = unknownOutcome
		if c.recorded && c.reply != nil { // that is stored already
			return
		}
	}
	r.put(receipt)
	if pointer, needed := pointerTo(&c.stamp, receipt); needed {
		r.put(pointer)
	}
	r.keepForWork(c, receipt)
}

func (r *receipts) put(receipt store.Receipt) {
	r.list, r.room = append(r.list, receipt), r.room-r.entry.ReceiptSize(receipt)
}

// keepForWork adds the lasting receipts of the stored work that has made c, or a repeat that waits for it.
func (r *receipts) keepForWork(c *stampedCall, receipt store.Receipt) {
	expiries := map[string]int64{receipt.ID: receipt.Expires}
	keep := func(s *stamp) {
		if s.work == "" {
			return
		}
		id, ttl := s.lastingReceipt()
		if !c.cause.a.calls.expiresSoon(store.Receipt{Expires: expiries[id]}, ttl) {
			return
		}
		receipt.ID, receipt.Expires = id, storedTime(c.cause.a.clock().Now().Add(ttl))
		if r.entry.ReceiptSize(receipt) > r.room/2 {
			receipt.Outcome, receipt.Detail = unknownOutcome, ""
		}
		expiries[id] = receipt.Expires
		r.put(receipt)
	}
	keep(&c.stamp)
	for _, waiter := range c.waiters {
		s, _ := parseStamp(waiter.Stamp()) // receive has checked it
		if s.sort == stampDerived {
			s = s.at(c.position())
		}
		keep(&s)
	}
}

// erasedCalls returns receipts for the calls that a record remembers when it is deleted. They have no replies, which
// may be the data that is to be erased.
func erasedCalls(calls store.Calls, horizon int64) (list []store.Receipt) {
	for _, caller := range calls {
		for _, r := range caller.Replies {
			if s := (stamp{sort: stampNumbered, caller: caller.ID, seq: r.Seq}); caller.Expires > horizon {
				list = append(list, store.Receipt{ID: s.receiptID(), Expires: caller.Expires, Outcome: unknownOutcome})
			}
		}
	}
	return list
}

// waiting returns the repeats that wait for a reply, and forgets them. With mu held.
func (l *callLedger) waiting() (list []output) {
	for _, c := range append(l.deferred.all(), l.served...) {
		for _, r := range c.waiters {
			list = append(list, output{reply: r})
		}
		c.waiters = nil
	}
	return list
}

// replayed decodes a stored outcome when it is sent, which is outside the activation's lock.
type replayed struct {
	turn.Stamped
	outcome []byte
}

func (r replayed) Send() {
	replay(r.Stamped, r.outcome)
	r.Stamped.Send()
}
