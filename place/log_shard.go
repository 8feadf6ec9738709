// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/place/internal/pace"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// logbook numbers the log entries of one shard for one tenure, and deletes those that have expired or lost their
// entity. It deletes nothing that a consumer has not had.
type logbook struct {
	c    *courier
	l    *localKind
	kick chan struct{}
	used atomic.Bool // the shard may have entries, or get some

	mu   sync.Mutex
	last uint64
	// open has the first number of each batch whose commit has not ended, in order. Commits of different entities
	// end in any order, so consumers and retention stop before the first of these.
	open     []store.Seq
	consumed map[store.Consumer]store.Seq // nil until it has been loaded
	staged   bool                         // an entry or a cut has been
	cuts     bool                         // there may be some
	idle     bool                         // no entry waits for its retention
	held     bool                         // consumers keep entries from being deleted

	// Of the goroutine: by log, up to where entries have been deleted.
	trimmed map[string]store.Seq
}

// forgetConsumer is for how long entries are kept for a consumer that this build does not declare.
const forgetConsumer = 7 * 24 * time.Hour

func newLogbook(c *courier, l *localKind) *logbook {
	b := &logbook{c: c, l: l, kick: make(chan struct{}, 1), last: uint64(c.p.clock.Now().UnixNano()), cuts: true, trimmed: map[string]store.Seq{}}
	b.used.Store(true)
	c.p.office.spawn(b.run)
	return b
}

// stage numbers the entries of a commit, and if that deletes the key adds a cut. Call committed afterwards.
func (b *logbook) stage(entries []store.LogEntry, key string, deletes bool) []store.LogEntry {
	if b == nil || len(entries) == 0 && !(deletes && b.used.Load()) {
		return entries
	}
	if deletes {
		entries = append(entries, store.LogEntry{Key: key})
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range entries {
		b.last++
		entries[i].Seq = store.NewSeq(b.c.t.token.Value(), b.last)
	}
	b.open, b.staged = append(b.open, entries[0].Seq), true
	return entries
}

// committed is called when the commit of entries has ended, with any outcome. It does not block.
func (b *logbook) committed(entries []store.LogEntry) {
	if len(entries) == 0 {
		return
	}
	b.mu.Lock()
	wake := b.idle
	for _, e := range entries {
		if i, found := slices.BinarySearch(b.open, e.Seq); found {
			b.open = slices.Delete(b.open, i, i+1)
		}
		if e.Log == "" {
			b.cuts, wake = true, true
		}
	}
	b.idle = false
	loaded := b.consumed != nil
	b.mu.Unlock()
	if wake {
		pace.Poke(b.kick)
	}
	if loaded {
		b.notifyFeeders()
	}
}

func (b *logbook) notifyFeeders() {
	for _, f := range b.l.feeders {
		f.notify(b)
	}
}

// feed returns the entries that follow after, as far as no earlier one can appear. more says that there may be others.
func (b *logbook) feed(log string, after store.Seq, limit int) (list []store.LogEntry, more bool, err error) {
	b.mu.Lock()
	end := store.NewSeq(b.c.t.token.Value(), b.last+1)
	if len(b.open) > 0 {
		end = b.open[0]
	}
	b.mu.Unlock()
	list, err = b.c.t.store.Feed(b.c.Context(), log, after, limit)
	list = slices.DeleteFunc(list, func(e store.LogEntry) bool { return e.Seq >= end })
	return list, len(list) == limit, err
}

func (b *logbook) position(c store.Consumer) store.Seq {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.consumed[c]
}

// advance notes that a consumer has had the entries up to last.
func (b *logbook) advance(c store.Consumer, last store.Seq) {
	b.mu.Lock()
	b.consumed[c] = last
	held := b.held
	b.mu.Unlock()
	if held {
		pace.Poke(b.kick)
	}
	b.c.Work(1)
	b.c.t.store.Consumed(c, last, func(error) { b.c.Work(-1) }) // if it fails, the next holder repeats entries
}

func (b *logbook) run() {
	ctx := b.c.Context()
	select {
	case <-b.l.space.Migrated():
	case <-ctx.Done():
		return
	}
	for b.load() != nil {
		if !sleep(ctx, scanRetry) {
			return
		}
	}
	if !b.used.Load() {
		return
	}
	timer := doze.Of(b.c.p.node).NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.kick:
		case <-timer.C:
		}
		began := time.Now()
		next, err := b.clean()
		if timer.Stop(); err != nil {
			timer.ResetDeadline(time.Second, pace.MaxSleep)
		} else if next != 0 {
			timer.ResetDeadline(b.c.p.clock.Until(next), pace.MaxSleep)
		}
		sleep(ctx, max(scanRetry, 4*time.Since(began))) // a pass reads all cuts that wait for a consumer
	}
}

func (b *logbook) load() error {
	ctx, shard := b.c.Context(), b.c.t.store
	if len(b.c.d.logs) == 0 { // an earlier build may have had one
		has, err := shard.HasLogs(ctx)
		if err != nil {
			return err
		}
		b.mu.Lock()
		b.used.Store(has || b.staged)
		b.mu.Unlock()
		if !b.used.Load() {
			return nil
		}
	}
	consumed, err := shard.Consumers(ctx)
	if err != nil {
		return err
	}
	var fresh []store.Consumer
	for _, f := range b.l.feeders {
		if _, known := consumed[f.id]; !known {
			consumed[f.id], fresh = "", append(fresh, f.id)
		}
	}
	b.mu.Lock()
	b.consumed = consumed
	b.mu.Unlock()
	for _, c := range fresh { // so that a build without it keeps its entries
		b.advance(c, "")
	}
	b.notifyFeeders()
	return nil
}

// cleaning is one pass over what can be deleted.
type cleaning struct {
	*logbook
	positions map[store.Consumer]store.Seq
	next      int64 // when there is more to delete; 0: not known
	waits     bool  // for a consumer
	forgotten []store.Consumer
}

// clean deletes what it can, and returns when to call it again, or 0.
func (b *logbook) clean() (int64, error) {
	b.mu.Lock()
	pass := cleaning{logbook: b, positions: maps.Clone(b.consumed)}
	cuts := b.cuts
	b.cuts, b.idle, b.held = false, true, true // until the pass knows better, everything causes another
	b.mu.Unlock()
	var err error
	if cuts {
		cuts, err = pass.sweep()
	}
	idle := false
	for _, l := range b.c.d.logs {
		if l.keep > 0 {
			empty, failed := pass.trim(l)
			idle, err = idle || empty, errors.Join(err, failed)
		}
	}
	err = errors.Join(err, b.c.t.store.Drop(b.c.Context(), nil, pass.forgotten))
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range pass.forgotten {
		delete(b.consumed, c)
	}
	b.cuts, b.idle, b.held = b.cuts || cuts, b.idle && idle, pass.waits
	return pass.next, err
}

// expired reports whether an entry has certainly reached an age, and otherwise notes when to look again.
func (p *cleaning) expired(e store.LogEntry, age time.Duration) bool {
	clock, at := p.c.p.clock, e.At+age.Microseconds()
	if clock.Expired(at, age) {
		return true
	}
	slack := min(age/64, time.Hour) // so that entries go in batches
	p.next = store.Earlier(p.next, clock.Now().Add(clock.UntilExpired(at, age)+slack).UnixMicro())
	return false
}

// free reports whether no consumer needs an entry.
func (p *cleaning) free(e store.LogEntry) bool {
	for c, last := range p.positions {
		if c.Log != e.Log || e.Seq <= last {
			continue
		}
		declared := slices.ContainsFunc(p.l.feeders, func(f *feeder) bool { return f.id == c })
		if declared || !p.expired(e, forgetConsumer) {
			p.waits = true
			return false
		}
		p.c.p.node.Logger().Warn("log entries are deleted although a consumer has not had them", "kind", p.c.d.name, "log", c.Log,
			"consumer", c.Name, "reason", "this build does not declare the consumer, and the entries are more than 7 days old")
		delete(p.positions, c)
		p.forgotten = append(p.forgotten, c)
	}
	return true
}

// sweep deletes the entries of deleted entities, and reports whether some are left.
func (p *cleaning) sweep() (left bool, _ error) {
	for after := (store.LogEntry{}); ; {
		cuts, err := p.c.t.store.Cuts(p.c.Context(), after)
		if err != nil || len(cuts) == 0 {
			return left || err != nil, err
		}
		for _, after = range cuts {
			done, err := p.c.t.store.SweepCut(p.c.Context(), after, p.free)
			if left = left || !done; err != nil {
				return true, err
			}
		}
	}
}

// trim deletes the expired entries of a log, and reports whether it has none left.
func (p *cleaning) trim(l *logType) (empty bool, _ error) {
	for limit := 1; ; limit = queue.Page {
		list, _, err := p.feed(l.name, p.trimmed[l.name], limit)
		if err != nil || len(list) == 0 {
			return true, err
		}
		n := slices.IndexFunc(list, func(e store.LogEntry) bool {
			return !p.expired(e, l.keep) || !p.free(e)
		})
		if n >= 0 {
			list = list[:n]
		}
		if err := p.c.t.store.Drop(p.c.Context(), list, nil); err != nil {
			return false, err
		}
		if len(list) > 0 {
			p.trimmed[l.name] = list[len(list)-1].Seq
		}
		if n >= 0 {
			return false, nil
		}
	}
}
