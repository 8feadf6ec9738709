// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	// maxHolds is how many keys a consumer sets aside on a node. With more, a failing entry holds up the feed.
	maxHolds = 1000
	// listAttempts is the number of failures after which an entry has a dead letter, as a job would. It is still
	// retried, so that a consumer recovers from a long outage without an operator.
	listAttempts = retry.DefaultAttempts
	// slowFailure times the length of a failed call is the least pause after it. Other keys have waited for that call.
	slowFailure = 4
)

// setAside creates the hold for a batch of one entry that has failed, and reports whether that is durable.
func (f *Feeder) setAside(batch *batch, s retry.Setback, took time.Duration) bool {
	if f.Stats().Held >= maxHolds {
		return false
	}
	e := batch.entries[0]
	r := batch.partOfFirst().r
	h := &hold{Hold: store.Hold{Log: f.ID.Log, Consumer: f.ID.Name, Key: e.Key}, size: batchSize{limit: 1}}
	r.b.mu.Lock()
	h.Progress.After = r.progress.After
	if s.Crashed {
		h.Progress.Deaths, h.Progress.Suspects = batch.crashes, e.Seq
	}
	r.holds[e.Key] = h
	f.setHolding(r.b, true)
	r.b.mu.Unlock()
	if f.recordFailure(r, h, batch, s, took) == nil {
		return true
	}
	// Without the row, the next holder would skip the key's entries.
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	r.release(h)
	return false
}

// recordFailure stores the failure of a batch that has only the next entry of a hold.
func (f *Feeder) recordFailure(r *reading, h *hold, batch *batch, s retry.Setback, took time.Duration) error {
	e, now := batch.entries[0], f.kind.Clock.Now()
	var rows store.ConsumerRows
	r.b.mu.Lock()
	if e.Seq <= h.Progress.After { // an operator has skipped it meanwhile
		r.b.mu.Unlock()
		return nil
	}
	if h.Entry != e.Seq {
		r.forgive(h, &rows)
	}
	history := retry.History{
		Failures:     h.Attempts,
		FirstFailed:  h.FirstFailed,
		BlockedSince: h.BlockedSince,
		Crashes:      h.Progress.Deaths - 1, // inherited has counted the latest
	}
	id := f.ID.Name + string(e.Seq)
	next := retry.Policy{}.Next(id, history, s, now)
	f.kind.Scheduler.Decided(id, s, next)
	lists := next.GiveUp || next.Failures >= listAttempts && !h.Listed
	h.Entry = e.Seq
	h.At = e.At
	h.Attempts = next.Failures
	h.Error = s.Text
	h.Trail, h.TrailOf = batch.trail.Calls, e.Seq
	h.FirstFailed = next.FirstFailed
	h.BlockedSince = next.BlockedSince
	h.Failed = now.UnixMicro()
	h.RetryAt = now.Add(max(next.Wait, slowFailure*took)).UnixMicro()
	h.Dead = next.GiveUp
	if !s.OtherBuild {
		h.Progress.Deaths = next.Crashes
	}
	h.crashed = false
	h.Listed = h.Listed || lists
	h.ListedIn = r.b.shard.Address()
	rows.SetHold(h.Hold)
	letter := r.letter(h)
	if lists {
		rows.SetLetter(letter, true)
	}
	saved := r.saveNow(rows)
	r.b.mu.Unlock()

	err := <-saved
	if lists && err == nil {
		f.kind.Scheduler.Listed(letter)
	} else if lists { // the next attempt writes the letter again
		r.b.mu.Lock()
		h.Listed, h.Dead = false, false
		r.b.mu.Unlock()
	}
	if err == nil && r.b.hasChanged(e) { // during the call, when noteEdit could not know that the entry would fail
		r.b.mu.Lock()
		r.retryEdited(h, e.Seq)
		r.b.mu.Unlock()
	}
	return err
}

// hasChanged reports whether an entry is known to have been replaced or deleted since it was read.
func (b *Book) hasChanged(e store.LogEntry) bool {
	if e.Replaces != "" || e.Deletes != "" {
		return false
	}
	ctx, cancel := context.WithTimeout(b.tenure.Context(), store.Timeout)
	defer cancel()
	stored, err := b.shard.WithData(ctx, []store.LogEntry{e}, maxBatchSize)
	return err == nil && (stored[0].Gone || !bytes.Equal(stored[0].Data, e.Data))
}

// stepHolds makes at most one call, and returns the time until it has more to do.
func (f *Feeder) stepHolds(ctx context.Context) time.Duration {
	var r *reading
	var h *hold
	var first store.Hold
	f.eachHold(func(of *reading, other *hold) {
		if !other.Dead && (h == nil || cmp.Or(cmp.Compare(other.RetryAt, first.RetryAt), cmp.Compare(other.Key, first.Key)) < 0) {
			r, h, first = of, other, other.Hold
		}
	})
	if h == nil {
		return forever
	}
	if wait := f.kind.Clock.Until(first.RetryAt); first.RetryAt != 0 && wait > 0 {
		return min(wait, pace.MaxSleep)
	}
	if !f.catchUp(ctx, r, h) {
		r.b.mu.Lock()
		h.RetryAt = f.kind.Clock.Now().Add(shortPause).UnixMicro()
		r.b.mu.Unlock()
	}
	return 0
}

// catchUp gives the consumer the next entries of a hold, or releases it. It reports false if it could do neither.
func (f *Feeder) catchUp(ctx context.Context, r *reading, h *hold) bool {
	b := r.b
	b.mu.Lock()
	key, after, upTo := h.Key, h.Progress.After, r.progress.After
	b.mu.Unlock()
	reading, cancel := context.WithTimeout(b.tenure.Context(), store.Timeout)
	defer cancel()
	page, err := b.shard.KeyFeed(reading, f.ID.Log, key, after, upTo, h.size.limit)
	if err != nil || !b.tenure.Valid() {
		return false
	}
	var batch batch
	b.mu.Lock()
	switch {
	case h.Progress.After != after: // an operator has skipped the first
	case len(page.Entries) == 0:
		r.release(h)
	default:
		batch.take(r, h, page.Entries, h.size.limit)
	}
	b.mu.Unlock()
	if len(batch.parts) == 0 {
		return true
	}

	began := time.Now()
	outcome, setback := f.attempt(ctx, &batch)
	switch {
	case outcome == attemptPostponed || !b.tenure.Valid():
		return false
	case outcome == attemptSucceeded:
		h.size.succeeded(len(batch.entries), time.Since(began))
		f.passHeld(r, h, page.Entries[batch.parts[0].count-1])
		return true
	}
	if setback.Asked {
		f.pauseAll(setback)
		return true
	}
	if len(batch.entries) > 1 {
		h.size.failed(len(batch.entries), time.Since(began))
		return true
	}
	_ = f.recordFailure(r, h, &batch, setback, time.Since(began)) // the next holder makes one more attempt
	b.mu.Lock()
	defer b.mu.Unlock()
	if !h.Dead && h.Attempts > 0 {
		f.logRetry(h.Attempts, "key", key, "error", setback.Text)
	}
	return true
}

func (f *Feeder) passHeld(r *reading, h *hold, last store.LogEntry) {
	var rows store.ConsumerRows
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	h.At = last.At
	r.pass(h, last.Seq, &rows)
	h.RetryAt = f.kind.Clock.Now().UnixMicro() // holds take turns
	r.save(rows)
}
