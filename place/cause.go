// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/rand"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/premise"
)

// A handler may run again until its turn commits. Each run has the same cause, and derives the ids of its calls from
// it: see call_series.go. journal.go covers the destinations that store no receipts.

// TurnID returns an ID for the message that self is handling. The ID differs between messages, and stays the same
// when a turn runs again, as it does after a crash or when a post or reminder is retried. Use it as an idempotency
// key for an external system, or to name something that the turn creates. The ID of a reminder depends on its
// scheduled time.
//
// TurnID returns "" outside a turn of an entity, a singleton or a child of a tree.
func TurnID(self *banyan.Self) string {
	a, _ := hooks.LastSender(self).(*activation)
	if a == nil {
		return ""
	}
	if c := a.cause.Load(); c != nil {
		c.idUsed.Store(true)
		return turnIDOf(a.name, c.id())
	}
	if a.standIn != nil && a.standIn.stamp != "" {
		return a.standIn.turnID()
	}
	if a.work().turnID == "" { // nothing runs this turn again
		a.work().turnID = fmt.Sprintf("%x", digestOf(rand.Text()))
	}
	return a.work().turnID
}

func turnIDOf(name, cause string) string { return fmt.Sprintf("%x", digestOf(name, cause)) }

// cause implements turn.Cause. Goroutines that the turn has started use it after the turn, too.
type cause struct {
	a     *activation
	call  *stampedCall // nil for a post or reminder
	item  string       // the id of the post or reminder
	until time.Time    // a rerun may come; by the monotonic clock
	lineage
	added positions
	sent  positions // see sentRows
	// premises is nil before the first read.
	premises atomic.Pointer[premise.Run]

	// See stamp.work, and once_trail.go.
	work    string
	workTTL time.Duration
	trail   atomic.Pointer[calltrail.Attempt] // nil before the first call that needs it
	saving  atomic.Bool                       // this run has begun to store its trail
	handled atomic.Bool                       // the outcome of the turn is being stored

	// reopensAll says that an earlier run has changed nothing, not even by its calls, and that this one replaces it.
	reopensAll bool
	// probeFailed says that the turn is a probe, and has tried to send something: see activation_probe.go.
	probeFailed atomic.Bool
	// changed says that a call or a transaction of this run may have had an effect.
	changed atomic.Bool
	// idUsed says that the handler has got an id that derives from this one, which another system may know by now.
	idUsed atomic.Bool

	// Of a post: see inheritRepeat.
	unrepeatable bool
	repeatsUntil int64

	// occurrence is when a reminder was due, or 0. catchesUp says that it is handled on its own after a restore.
	occurrence int64
	catchesUp  bool

	// Of the process's turns: see reidentifyPostponed.
	assigned  []string // the ids of the work that this run has added
	postponed bool
	// unfinished says that this run has failed or was postponed.
	unfinished bool

	// Guarded by activation.mu.
	settled uint64 // no rerun comes once this sequence number is durable; 0: not known yet
	nested  *nestedCalls
}

// nestedCalls is what one run of a turn has called.
type nestedCalls struct {
	numbers callNumbers
	// last has the writing calls that were answered since the latest one began.
	last []answered
	// reopened has the ids of the calls after which the previous run failed.
	reopened []string
}

type answered struct {
	id      string
	refusal error
}

const maxAnswered = 64

// Cause implements turn.Gate.
func (a *activation) Cause() turn.Cause {
	if c := a.cause.Load(); c != nil {
		return c
	}
	return nil
}

// causedBy sets the cause of a turn that handles a post or a reminder. The turn's attempt is set.
func (w *turnWork) causedBy(id string, l lineage) {
	a := w.a
	lifetime := max(calltrail.Lifetime(a.d.retention), internals{}.ReceiptLifetime(a.self, a.d.itemRetries(), w.attempt))
	c := &cause{a: a, item: id, lineage: l, until: time.Now().Add(lifetime), work: workOf(a.name, id, l.instance)}
	a.cause.Store(c)
	w.causes = append(w.causes, c)
}

// liveCause returns the cause of ctx, or nil if there is none or its turn cannot run again.
func liveCause(ctx context.Context) *cause {
	c, _ := turn.CauseOf(ctx).(*cause)
	if !c.mayRerun() {
		return nil
	}
	return c
}

func (c *cause) mayRerun() bool {
	if c == nil || time.Until(c.until) <= 0 {
		return false
	}
	if c.probeFailed.Load() { // its goroutines must have no effect either, however late they send
		return true
	}
	c.a.mu.Lock()
	defer c.a.mu.Unlock()
	return c.settled == 0 || c.settled > c.a.durable.seq
}

func (c *cause) id() string {
	if c.call != nil {
		return c.call.receiptID()
	}
	return c.item
}

// legacyID is the id from which those of stored receipts without a stableID derive. It depends on the message, and so
// on the build of the caller.
func (c *cause) legacyID() string {
	if c.call != nil {
		return c.call.legacyReceiptID() + c.call.digest
	}
	return c.item
}

// derive implements rerunner.
func (c *cause) derive(to, message string, content reflect.Value, writes bool, deadline time.Time) (*nestedCall, error) {
	if err := c.beginCalls(); err != nil {
		return nil, err
	}
	a, now := c.a, c.a.clock().Now()
	n := newNestedCall(to, content, writes)
	if content.IsValid() {
		n.fingerprint = nestedFingerprint(content)
	}
	n.cause, n.ttl = c, max(time.Until(c.until), time.Until(deadline)+clockSkew)
	id, legacy := c.id(), c.legacyID()

	a.mu.Lock()
	defer a.mu.Unlock()
	if err := c.nested.numbers.begin(n, digestOf(a.name, id, to, message)); err != nil {
		return nil, err
	}
	if legacy != id {
		n.stableID, n.id = n.id, callID(digestOf(a.name, legacy, to, message), n.number)
	}
	n.instance = c.instance
	n.work, n.workTTL = c.work, c.workTTL
	if c.origin != "" {
		n.origin = digestOf(c.root(), to, message, strconv.Itoa(n.number))
	}
	n.reopen = c.reopensAll || slices.Contains(c.nested.reopened, n.receiptID())
	// Without receipts of its own, the turn runs in each attempt of its caller, whose reads must not go stale.
	n.probe = c.call != nil && c.call.causeOnly && (c.call.probe || c.call.reopen)
	if c.isProbe() {
		n.reopen, n.probe, n.ofProbe = false, true, writes
	}
	if writes {
		c.nested.last = nil
	}
	if c.call != nil && c.call.reusable() {
		// If the key expired before this call's receipt, a new use of the key would skip the call.
		c.call.keepUntil(now.Add(n.ttl + clockSkew))
	}
	return n, nil
}

// builtOnLast notes a call that derive does not see as writing, but that may change something.
func (c *cause) builtOnLast() {
	c.a.mu.Lock()
	defer c.a.mu.Unlock()
	if c.nested != nil {
		c.nested.last = nil
	}
}

// noteChange is premise.Run.Changed, for a turn that may not have read anything yet.
func (c *cause) noteChange(to, send string) {
	if premises := c.premises.Load(); premises != nil {
		premises.Changed(to, send)
	}
}

// callEnded is the turn's part of nestedCall.end.
func (c *cause) callEnded(n *nestedCall, end callEnd) {
	if c.isProbe() && !end.unchanged {
		c.probeFailed.Store(true)
	} else if end.deduplicated && end.mayHaveChanged() {
		c.changed.Store(true)
	}
	if end.mayHaveChanged() {
		c.noteChange(n.to, n.sendID())
	}
	c.a.mu.Lock()
	defer c.a.mu.Unlock()
	if c.nested.numbers.end(n, end) && len(c.nested.last) < maxAnswered {
		c.nested.last = append(c.nested.last, answered{n.receiptID(), end.err})
	}
}

// ticket returns the ticket of a call that the turn makes.
func (c *cause) ticket(ctx context.Context, to callee, query any, deadline time.Time) (turn.Ticket, error) {
	readOnly, idempotent := markersOf(query)
	message, content := messageName(reflect.TypeOf(query)), reflect.Value{}
	if c.isProbe() && !readOnly && !to.Receipts { // the callee could not roll back
		return nil, c.failProbe()
	}
	if readOnly { // a rerun may read more or less often
		message += " read"
	} else if to.Saved {
		content = placehook.ComparedValue(ctx, query)
	} else {
		c.builtOnLast() // the callee may call a saved process
	}
	if _, adds := query.(addJob); adds { // goroutines add jobs in any order, and another argument is another job
		message += " " + nestedFingerprint(content).digest
	}
	if idempotent {
		message += " idempotent"
	}
	n, err := c.derive(to.Name, message, content, to.Saved && !readOnly, deadline)
	if err != nil {
		return nil, err
	}
	var journal *journalEntry
	if n.writes && !to.Receipts && !idempotent {
		journal = n.journal()
		c.changed.Store(true)
	}
	t, err := n.ticket(ctx, to.Name, journal)
	if err != nil {
		return nil, err
	}
	if t.late && (!n.writes || idempotent) { // a repeat does no harm, unless its handler calls
		t.journal = nil
	}
	if readOnly && to.Receipts {
		t.journal = readJournal{ctx, to.Name, placehook.ComparedValue(ctx, query)}
	}
	t.causeOnly, t.idempotent = readOnly || !to.Receipts, idempotent
	t.resends = to.Receipts && (to.Transactional || !readOnly)
	return t, nil
}

// ticket adds the call to the trail of its turn. journal may be nil. After an error, n is ended.
func (n *nestedCall) ticket(ctx context.Context, to string, journal *journalEntry) (*ticket, error) {
	t := &ticket{stamp: n.stamp, nested: n}
	if journal != nil {
		t.journal = journal
	}
	trail, err := n.loadTrail()
	if err == nil {
		err = t.follow(ctx, trail, to)
	}
	if premises := n.premises(); err == nil && premises != nil && n.writes {
		err = premises.Before(ctx, to, n.sendID())
		if err != nil && t.ended != nil {
			t.ended(calltrail.Unsent)
		}
	}
	if err != nil {
		n.end(callEnd{err: banyan.ErrNotDelivered})
	}
	return t, err
}

// Stamp implements turn.Cause.
func (c *cause) Stamp(ctx context.Context, to turn.Address, query any, deadline time.Time) (turn.Ticket, error) {
	p := c.a.tenure.p
	if ofPlace(query) || !p.mayBePlaced(to) || !c.mayRerun() {
		return nil, nil
	}
	who, err := p.identify(ctx, to, deadline)
	if err != nil || who.Name == "" {
		return nil, err
	}
	return c.ticket(ctx, who, query, deadline)
}
