// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Some effects of a turn cannot be deduplicated where they arrive: a call to a process that stores no receipts, a cast
// that leaves before the commit, a post from a goroutine. For these the turn's own process keeps the receipt. It
// commits "unknown" before the effect, and the outcome afterwards. A rerun gets whichever is stored, and does nothing.

// journalEntry implements turn.Journal for one effect.
type journalEntry struct {
	*nestedCall
	begun bool // this run has committed the entry
	// withCasts says that the effect is the casts of the open turn, which commit with the entry.
	withCasts bool
}

var errOutcomeUnknown = fmt.Errorf("%w: an earlier attempt of the calling handler may have done this already, and the "+
	"destination cannot tell; declare it without a saving option or a place.Store", banyan.ErrReplyLost)

// journal returns nil if the calling process cannot store receipts either.
func (n *nestedCall) journal() *journalEntry {
	if !n.cause.a.asTarget().hasRows() {
		return nil
	}
	return &journalEntry{nestedCall: n}
}

func (j *journalEntry) receipts(outcome []byte) []store.Receipt {
	r := store.Receipt{ID: "j" + j.receiptID(), Expires: storedTime(j.cause.a.clock().Now().Add(j.ttl)),
		Digest: j.digest, Detail: j.storedDetail(), Outcome: outcome}
	return j.cause.a.calls.withCopy("j", &j.stamp, r)
}

// begin returns the entry of an earlier run. If there is none, it commits one and returns nil.
func (j *journalEntry) begin() (outcome []byte, err error) {
	a, intent := j.cause.a, j.receipts(unknownOutcome)
	release, err := a.calls.reserveEntry(intent[0].ID)
	if err != nil {
		return nil, err
	}
	defer release()
	found, err := a.calls.receiptOf("j", &j.stamp)
	switch {
	case err != nil:
		return nil, err
	case found.Outcome == nil, found.Outcome[0] == outcomeRetry, found.Outcome[0] == outcomeError && j.reopen:
	case !j.matches(fingerprint{found.Digest, found.Detail}):
		j.renew(found) // or else a later run could make the other call
		return nil, errDiverged
	case j.withCasts && a.precedesRestore(found.Outcome):
	default:
		j.renew(found)
		return found.Outcome, nil
	}
	if j.withCasts {
		err = j.commitWithCasts(found.Outcome)
	} else {
		err = a.calls.awaitReceipt(intent...)
	}
	j.begun = err == nil
	return nil, err
}

// earlyCasts is the outcome of an entry withCasts. A restore of the key keeps the entry, but may undo the casts at
// their receivers. So they are sent again, and the receivers decide: see post_repeat.go.
type earlyCasts struct {
	restored int64  // of the sender's record
	instance string // of the casts; that of a call with a key is stored only if its turn completes
}

func (e earlyCasts) encode() []byte {
	return append(binary.AppendVarint([]byte{outcomeUnknown}, e.restored), e.instance...)
}

// parseEarlyCasts reports false for any other outcome, such as that of casts that were not stored.
func parseEarlyCasts(outcome []byte) (earlyCasts, bool) {
	data, ok := bytes.CutPrefix(outcome, unknownOutcome)
	restored, n := binary.Varint(data)
	if !ok || n <= 0 {
		return earlyCasts{}, false
	}
	return earlyCasts{restored, string(data[n:])}, true
}

// precedesRestore reports whether an outcome is that of stored casts from before the last restore of the key.
func (a *activation) precedesRestore(outcome []byte) bool {
	first, ok := parseEarlyCasts(outcome)
	return ok && first.restored != a.record.Restored
}

// commitWithCasts commits an entry withCasts. earlier is the outcome that it replaces, or nil.
func (j *journalEntry) commitWithCasts(earlier []byte) error {
	a := j.cause.a
	entry := earlyCasts{a.record.Restored, j.cause.instanceOfWork()}
	if first, repeated := parseEarlyCasts(earlier); repeated {
		entry.instance = first.instance
		for _, item := range a.work().storedCasts.items {
			item.Instance = first.instance
		}
		a.mu.Lock()
		a.pending = slices.DeleteFunc(a.pending, func(o output) bool { // their receivers could not recognize them
			return a.isCastToSaved(o) && (o.stored == nil || store.ParseRepeat(o.stored.item.Repeat).Until == 0)
		})
		a.mu.Unlock()
	}
	return a.commitCasts(j.number, j.receipts(entry.encode()))
}

func (a *activation) isCastToSaved(o output) bool {
	return o.cast != nil && a.tenure.p.placesState(o.to).saved
}

// renew extends the entry of an earlier run.
func (j *journalEntry) renew(found store.Receipt) {
	calls := &j.cause.a.calls
	if !calls.expiresSoon(found, max(j.ttl, j.workTTL)) {
		return
	}
	copies := j.receipts(found.Outcome)
	for i := range copies {
		copies[i].Digest, copies[i].Detail = found.Digest, found.Detail
	}
	calls.commitReceipt(nil, copies...)
}

// reserveEntry lets one run at a time begin an entry. A goroutine of an earlier run may make its call together with the
// rerun, and both would find no entry.
func (l *callLedger) reserveEntry(id string) (release func(), _ error) {
	a := l.a
	a.mu.Lock()
	for other := l.journaling[id]; other != nil; other = l.journaling[id] {
		a.mu.Unlock()
		if err := other.Wait(context.WithoutCancel(a.self)); err != nil {
			return nil, err
		}
		a.mu.Lock()
	}
	released := new(pace.Latch)
	if l.journaling == nil {
		l.journaling = map[string]*pace.Latch{}
	}
	l.journaling[id] = released
	a.mu.Unlock()
	return func() {
		a.mu.Lock()
		delete(l.journaling, id)
		a.mu.Unlock()
		released.Open()
	}, nil
}

// awaitReceipt is commitReceipt that waits for the commit.
func (l *callLedger) awaitReceipt(copies ...store.Receipt) error {
	a := l.a
	var committed pace.Latch
	result := make(chan error, 1)
	l.commitReceipt(func(err error) {
		result <- err
		committed.Open()
	}, copies...)
	if err := committed.Wait(context.WithoutCancel(a.self)); err != nil {
		return err
	}
	return <-result
}

// Replay implements turn.Journal.
func (j *journalEntry) Replay(reply turn.ReplyPointer) (done bool, err error) {
	switch outcome, err := j.begin(); {
	case errors.Is(err, errDiverged):
		return true, err
	case err != nil:
		return true, &banyan.OpError{Op: "call", Err: fmt.Errorf("%w: %w", banyan.ErrNotDelivered, hooks.Nested(err))}
	case outcome == nil:
		return false, nil
	case outcome[0] == outcomeUnknown:
		return true, &banyan.OpError{Op: "call", Err: errOutcomeUnknown}
	default:
		return true, hooks.Nested(decodeOutcome(outcome, reply))
	}
}

// Record implements turn.Journal.
func (j *journalEntry) Record(reply turn.ReplyPointer, err error) error {
	_, ofRuntime := err.(*banyan.OpError)
	switch {
	case !j.begun:
	case errors.Is(err, banyan.ErrNotDelivered):
		j.cause.a.calls.commitReceipt(nil, j.receipts([]byte{outcomeRetry})...)
	case !ofRuntime:
		j.cause.a.calls.commitReceipt(nil, j.receipts(encodeOutcome(reply, err))...)
	}
	return err
}

// commitReceipt stages a receipt apart from the open turn. done, which may be nil, gets the result of the commit. An
// outcome that does not fit is stored as unknown.
func (l *callLedger) commitReceipt(done commitWatcher, copies ...store.Receipt) {
	a, r := l.a, copies[0]
	a.mu.Lock()
	reason, exited := a.reason, a.phase >= flushing
	if len(r.Outcome) > maxInlineOutcome && a.staged.Size()+len(copies)*a.entry.ReceiptSize(r) > store.MaxCommit {
		for i := range copies {
			copies[i].Outcome = unknownOutcome
		}
	}
	if !exited {
		var outputs []output
		if done != nil {
			outputs = []output{{reply: done}}
		}
		a.commit(nil, store.Changes{Receipts: copies}, false, outputs)
	}
	a.mu.Unlock()
	if exited && done != nil {
		// The reason is that of another turn. Wrapped, it would pass for the answer to the call that needs the receipt.
		done(fmt.Errorf("%w: %s has exited: %v", banyan.ErrShutdown, a.name, reason))
	}
	a.advance()
}

// atMostOnce calls do, unless an earlier run of the turn of ctx has: then it returns that result. request says what do
// does to the named process.
func atMostOnce[R any](ctx context.Context, to string, request reflect.Value, do func() (R, error)) (r R, err error) {
	c := rerunnable(ctx)
	if c == nil {
		return do()
	}
	if c.isProbe() {
		return r, c.failProbe()
	}
	if inTurn := hooks.Sender(ctx); inTurn != nil { // as for a call
		if err := inTurn.Flush(); err != nil {
			return r, fmt.Errorf("%w: %w", banyan.ErrNotDelivered, hooks.Nested(err))
		}
	}
	n, err := c.derive(to, messageName(request.Type())+" journaled", request, true, time.Now())
	if err != nil {
		return r, err
	}
	t, err := n.ticket(ctx, to, n.journal())
	if err != nil {
		return r, err
	}
	done, err := t.journal.Replay(&r)
	if !done {
		r, err = do()
		if !classify(err).Maybe {
			err = t.journal.Record(&r, err)
		}
	}
	t.causeOnly = true
	c.changed.Store(true)
	return r, t.End(err)
}

// dropRepeatedCasts is called before the casts of the open turn leave ahead of its commit. It drops those to saved
// processes if an earlier run has released them.
func (l *callLedger) dropRepeatedCasts() error {
	a := l.a
	c := a.cause.Load()
	if c == nil || !a.asTarget().hasRows() {
		return nil
	}
	a.mu.Lock()
	early := slices.ContainsFunc(a.pending, a.isCastToSaved)
	a.mu.Unlock()
	if !early || !c.mayRerun() {
		return nil
	}
	if c.isProbe() {
		return c.failProbe()
	}
	n, err := c.derive("", "casts", reflect.Value{}, true, time.Now())
	if err != nil {
		return err
	}
	entry := n.journal()
	entry.withCasts = a.storesCasts()
	t, err := n.ticket(a.self, "", entry)
	if err != nil {
		return err
	}
	if t.late {
		return Permanent(errTooOld)
	}
	earlier, err := entry.begin()
	if t.ended != nil && err != nil {
		t.ended(calltrail.Unanswered)
	} else if t.ended != nil {
		t.ended(calltrail.Answered)
	}
	if earlier != nil {
		a.mu.Lock()
		a.pending = slices.DeleteFunc(a.pending, a.isCastToSaved)
		a.mu.Unlock()
	}
	return err
}
