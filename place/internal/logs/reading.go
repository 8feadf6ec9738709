// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// reading is the state of one consumer in one shard. It is guarded by the mu of its book, which is also held while a
// commit begins, so that the rows change in the order of the state.
type reading struct {
	b        *Book
	id       store.Consumer
	progress store.Progress
	holds    map[string]*hold // by key
}

// hold is a key whose entries a consumer gets apart from the feed, up to the progress of its reading.
type hold struct {
	store.Hold
	size batchSize // only the feeder uses it
	// crashed says that an earlier holder has left a note, on which this one has not decided yet.
	crashed bool
}

// noteEdit gives an entry that holds up its key another attempt, because its content has changed. With mu held.
func (b *Book) noteEdit(edit store.LogEntry) {
	_, target := edit.Edit()
	for id, r := range b.readings {
		if h := r.holds[edit.Key]; h != nil && id.Log == edit.Base() {
			r.retryEdited(h, target)
		}
	}
}

// retryEdited makes a hold due if the edited entry is the one that has failed. That is stored at once, because the
// shard may move before the consumer's next call.
func (r *reading) retryEdited(h *hold, edited store.Seq) {
	if h.Entry != edited {
		return
	}
	var rows store.ConsumerRows
	r.forgive(h, &rows)
	rows.SetHold(h.Hold)
	r.save(rows)
}

func (b *Book) loadReadings() error {
	ctx := b.tenure.Context()
	positions, err := b.shard.Consumers(ctx)
	if err != nil {
		return err
	}
	var holds []store.Hold
	if len(positions) > 0 {
		holds, err = b.shard.HeldKeys(ctx)
		if err != nil {
			return err
		}
	}
	for _, h := range holds {
		if h.Listed && h.ListedIn != b.shard.Address() && h.ListedIn != (store.Address{}) { // reconcile lists it here
			if err := b.shard.DeleteLetter(ctx, h.ListedIn, b.kind.Scheduler.Letter(h).ID); err != nil {
				return err
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readings = map[store.Consumer]*reading{}
	for id, p := range positions {
		b.readings[id] = &reading{b: b, id: id, progress: inherited(p.Progress), holds: map[string]*hold{}}
	}
	for _, h := range holds { // all of them before any commit, whose floor would otherwise pass those that are missing
		if r := b.readings[store.Consumer{Log: h.Log, Name: h.Consumer}]; r != nil {
			crashed := h.Progress.Running != ""
			h.Progress = inherited(h.Progress)
			r.holds[h.Key] = &hold{Hold: h, size: batchSize{limit: 1}, crashed: crashed}
		}
	}
	for _, h := range holds {
		id := store.Consumer{Log: h.Log, Name: h.Consumer}
		if r := b.readings[id]; r != nil {
			r.reconcile(r.holds[h.Key], positions[id].Floor)
		}
	}
	for _, f := range b.kind.Feeders {
		if b.readings[f.ID] == nil {
			b.readings[f.ID] = &reading{b: b, id: f.ID, holds: map[string]*hold{}}
			b.readings[f.ID].save(store.ConsumerRows{}) // so that a build without it keeps its entries
		}
	}
	return nil
}

// inherited counts an attempt that an earlier holder has noted, and not ended, as the death of its node.
func inherited(p store.Progress) store.Progress {
	if p.Running != "" {
		p.Deaths++
		p.Suspects = max(p.Suspects, p.Running)
		p.Running = ""
	}
	return p
}

// reconcile corrects a stored hold. An earlier release may have advanced the floor beyond it, or discarded its letter.
func (r *reading) reconcile(h *hold, floor store.Seq) {
	wasListed := h.Listed
	var rows store.ConsumerRows
	if floor > h.Progress.After {
		r.pass(h, floor, &rows)
	}
	if h.Listed {
		h.ListedIn = r.b.shard.Address()
		rows.SetHold(h.Hold)
		rows.SetLetter(r.letter(h), true)
	}
	if wasListed {
		r.save(rows)
	}
}

func (r *reading) letter(h *hold) store.Item { return r.b.kind.Scheduler.Letter(h.Hold) }

// advance notes that a consumer has passed an entry.
func advance(p *store.Progress, last store.Seq) {
	p.After = max(p.After, last)
	p.Running = ""
	p.Deaths = min(p.Deaths, 1) // the later deaths were those of this entry alone
	if p.After >= p.Suspects {
		p.Deaths, p.Suspects = 0, ""
	}
}

// pass advances a hold.
func (r *reading) pass(h *hold, last store.Seq, rows *store.ConsumerRows) {
	advance(&h.Progress, last)
	if h.Entry <= last {
		r.forgive(h, rows)
	}
	rows.SetHold(h.Hold)
}

// forgive clears the failures of a hold, which makes it due.
func (r *reading) forgive(h *hold, rows *store.ConsumerRows) {
	if h.Listed {
		rows.SetLetter(r.letter(h), false)
	}
	h.Hold = store.Hold{Log: h.Log, Consumer: h.Consumer, Key: h.Key, Progress: h.Progress, At: h.At,
		Trail: h.Trail, TrailOf: h.TrailOf}
}

// release returns a key to the feed.
func (r *reading) release(h *hold) {
	var rows store.ConsumerRows
	r.forgive(h, &rows)
	rows.Release(h.Hold)
	delete(r.holds, h.Key)
	r.b.putBack = true
	r.b.held = true
	r.saveRelease(h.Key, rows)
}

// saveRelease repeats its commit after a failure, because no later one would delete the rows.
func (r *reading) saveRelease(key string, rows store.ConsumerRows) {
	again := func() {
		r.b.mu.Lock()
		defer r.b.mu.Unlock()
		if r.b.tenure.Running().Err() == nil && r.b.readings[r.id] == r && r.holds[key] == nil {
			r.saveRelease(key, rows)
		}
	}
	r.saveWithPosition(rows, false, func(err error) {
		if err != nil {
			time.AfterFunc(pace.ScanRetry, again)
		}
	})
}

// forget deletes the rows of a consumer that is no longer declared. If that fails, the next holder does it.
func (r *reading) forget() {
	var rows store.ConsumerRows
	for _, key := range slices.Sorted(maps.Keys(r.holds)) {
		r.forgive(r.holds[key], &rows)
		rows.Release(r.holds[key].Hold)
	}
	rows.Forget(r.id)
	delete(r.b.readings, r.id)
	r.commit(rows, false, func(error) {})
}

// save commits the position and rows in the background. If that fails, the next holder repeats entries.
func (r *reading) save(rows store.ConsumerRows) { r.saveWithPosition(rows, false, func(error) {}) }

// saveNow is save for a caller that waits for the result, after it has released mu.
func (r *reading) saveNow(rows store.ConsumerRows) <-chan error {
	result := make(chan error, 1)
	r.saveWithPosition(rows, true, func(err error) { result <- err })
	return result
}

// saveWithPosition calls done with the result. That must not block.
func (r *reading) saveWithPosition(rows store.ConsumerRows, urgent bool, done func(error)) {
	position := store.Bookmark{Progress: r.progress, Floor: r.progress.After}
	for _, h := range r.holds {
		position.Floor = min(position.Floor, h.Progress.After)
	}
	rows.SetBookmark(r.id, position)
	if r.b.held {
		pace.Poke(r.b.kick)
	}
	r.commit(rows, urgent, done)
}

func (r *reading) commit(rows store.ConsumerRows, urgent bool, done func(error)) {
	r.b.tenure.Work(1)
	r.b.shard.SaveConsumers(rows, urgent, func(err error) {
		r.b.tenure.Work(-1)
		done(err)
	})
}

// need is which entries a consumer has not had.
type need struct {
	after store.Seq
	held  map[string]store.Seq // the same by key, for those that it has set aside
}

func (n need) includes(e store.LogEntry) bool {
	after, held := n.held[e.Key]
	return e.Seq > n.after || held && e.Seq > after
}

// needs is called with mu held.
func (b *Book) needs() map[store.Consumer]need {
	all := map[store.Consumer]need{}
	for id, r := range b.readings {
		n := need{after: r.progress.After, held: map[string]store.Seq{}}
		for key, h := range r.holds {
			n.held[key] = h.Progress.After
		}
		all[id] = n
	}
	return all
}

// ErrNotLoaded is returned by Resolve while the book does not know the positions of its consumers.
var ErrNotLoaded = errors.New("the shard is starting")

// Resolve applies an operator's decision on the dead letter of an entry: to try it again, or to skip it. It does
// nothing if the entry no longer holds up its key.
func (b *Book) Resolve(c store.Consumer, key string, entry store.Seq, skip bool) error {
	b.mu.Lock()
	if b.readings == nil {
		b.mu.Unlock()
		return ErrNotLoaded
	}
	r := b.readings[c]
	if r == nil || r.holds[key] == nil {
		b.mu.Unlock()
		return nil
	}
	h := r.holds[key]
	var rows store.ConsumerRows
	switch {
	case h.Entry != entry:
	case skip:
		r.pass(h, entry, &rows)
	case h.Listed:
		r.forgive(h, &rows)
		h.Entry = entry
		h.Progress.Deaths = 0
	}
	rows.SetHold(h.Hold) // also for a repeat, whose first commit may have failed
	saved := r.saveNow(rows)
	b.mu.Unlock()
	err := <-saved
	b.notifyFeeders(time.Time{})
	return err
}
