// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Kind describes the logs of a kind on a node. It does not change once it has a Book.
type Kind struct {
	Name    string
	Keep    map[string]time.Duration // the retention of each declared log; 0: unlimited
	Feeders []*Feeder
	Node    *banyan.Node
	Clock   *wallclock.Clock
	Step    func(what, name string) // reports a point at which a test may kill the node
	// Resumed waits while consumers are paused. It reports false if the context is done first.
	Resumed func(context.Context) bool
	// Retry returns the pause after a failed batch, and the text of its error.
	Retry func(consumer string, failures int, err error) (time.Duration, string)
}

// Tenure is the time for which a node holds a shard.
type Tenure interface {
	Context() context.Context // canceled at its end
	Running() context.Context // canceled when it is about to end
	Valid() bool              // no other node can hold the shard
	Work(delta int)           // counts the commits that a move waits for
}

// Book numbers the log entries of one shard for one tenure, and deletes those that have expired or lost their
// entity. It deletes nothing that a consumer has not had.
type Book struct {
	kind   *Kind
	tenure Tenure
	shard  *store.Shard
	token  uint64
	kick   chan struct{}
	used   atomic.Bool // the shard may have entries, or get some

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
	putBack  bool                         // there may be entries before trimmed

	// Of the goroutine: by log, up to where entries have been deleted.
	trimmed map[string]store.Seq
}

// forgetConsumer is for how long entries are kept for a consumer that this build does not declare.
const forgetConsumer = 7 * 24 * time.Hour

// NewBook returns the book of a shard that is held under a token. The caller starts Run.
func NewBook(k *Kind, t Tenure, shard *store.Shard, token uint64) *Book {
	b := &Book{kind: k, tenure: t, shard: shard, token: token, kick: make(chan struct{}, 1),
		last: uint64(k.Clock.Now().UnixNano()), cuts: true, trimmed: map[string]store.Seq{}}
	b.used.Store(true)
	return b
}

// Stage numbers the entries of a commit, and if that deletes the key adds a cut. Call Committed afterwards.
func (b *Book) Stage(entries []store.LogEntry, key string, deletes bool) []store.LogEntry {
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
		entries[i].Seq = store.NewSeq(b.token, b.last)
	}
	b.open, b.staged = append(b.open, entries[0].Seq), true
	return entries
}

// Committed is called when the commit of entries has ended, with any outcome. It does not block.
func (b *Book) Committed(entries []store.LogEntry) {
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

func (b *Book) notifyFeeders() {
	for _, f := range b.kind.Feeders {
		f.notify(b)
	}
}

// feed returns the entries that follow after, as far as no earlier one can appear. more says that there may be others.
func (b *Book) feed(log string, after store.Seq, limit int) (list []store.LogEntry, more bool, err error) {
	b.mu.Lock()
	end := store.NewSeq(b.token, b.last+1)
	if len(b.open) > 0 {
		end = b.open[0]
	}
	b.mu.Unlock()
	list, err = b.shard.Feed(b.tenure.Context(), log, after, limit)
	list = slices.DeleteFunc(list, func(e store.LogEntry) bool { return e.Seq >= end })
	return list, len(list) == limit, err
}

func (b *Book) position(c store.Consumer) store.Seq {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.consumed[c]
}

// advance notes that a consumer has had the entries up to last.
func (b *Book) advance(c store.Consumer, last store.Seq) {
	b.mu.Lock()
	b.consumed[c] = last
	held := b.held
	b.mu.Unlock()
	if held {
		pace.Poke(b.kick)
	}
	b.tenure.Work(1)
	b.shard.Consumed(c, last, func(error) { b.tenure.Work(-1) }) // if it fails, the next holder repeats entries
}

// Run waits for ready, loads the positions of the consumers, and deletes entries until the tenure ends.
func (b *Book) Run(ready <-chan struct{}) {
	ctx := b.tenure.Context()
	select {
	case <-ready:
	case <-ctx.Done():
		return
	}
	for b.load() != nil {
		if !pace.Sleep(ctx, pace.ScanRetry) {
			return
		}
	}
	if !b.used.Load() {
		return
	}
	timer := doze.Of(b.kind.Node).NewTimer(0)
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
			timer.ResetDeadline(b.kind.Clock.Until(next), pace.MaxSleep)
		}
		pace.Sleep(ctx, max(pace.ScanRetry, 4*time.Since(began))) // a pass reads all cuts that wait for a consumer
	}
}

func (b *Book) load() error {
	ctx, shard := b.tenure.Context(), b.shard
	if len(b.kind.Keep) == 0 { // an earlier build may have had one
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
	for _, f := range b.kind.Feeders {
		if _, known := consumed[f.ID]; !known {
			consumed[f.ID], fresh = "", append(fresh, f.ID)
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
	*Book
	positions map[store.Consumer]store.Seq
	next      int64 // when there is more to delete; 0: not known
	waits     bool  // for a consumer
	forgotten []store.Consumer
}

// clean deletes what it can, and returns when to call it again, or 0.
func (b *Book) clean() (int64, error) {
	b.mu.Lock()
	pass := cleaning{Book: b, positions: maps.Clone(b.consumed)}
	if b.putBack {
		b.putBack = false
		clear(b.trimmed)
	}
	cuts := b.cuts
	b.cuts, b.idle, b.held = false, true, true // until the pass knows better, everything causes another
	b.mu.Unlock()
	var err error
	if cuts {
		cuts, err = pass.sweep()
	}
	idle := false
	for _, log := range slices.Sorted(maps.Keys(b.kind.Keep)) {
		if keep := b.kind.Keep[log]; keep > 0 {
			empty, failed := pass.trim(log, keep)
			idle, err = idle || empty, errors.Join(err, failed)
		}
	}
	err = errors.Join(err, b.shard.Drop(b.tenure.Context(), nil, pass.forgotten))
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
	clock, at := p.kind.Clock, e.At+age.Microseconds()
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
		if p.kind.Declares(c) || !p.expired(e, forgetConsumer) {
			p.waits = true
			return false
		}
		logqueue.Of(p.kind.Node).Warn("log entries are deleted although a consumer has not had them", "kind", p.kind.Name, "log", c.Log,
			"consumer", c.Name, "reason", "this build does not declare the consumer, and the entries are more than 7 days old")
		delete(p.positions, c)
		p.forgotten = append(p.forgotten, c)
	}
	return true
}

// sweep deletes the entries of deleted entities, and reports whether some are left.
func (p *cleaning) sweep() (left bool, _ error) {
	for after := (store.LogEntry{}); ; {
		cuts, err := p.shard.Cuts(p.tenure.Context(), after)
		if err != nil || len(cuts) == 0 {
			return left || err != nil, err
		}
		for _, after = range cuts {
			done, err := p.shard.SweepCut(p.tenure.Context(), after, p.free)
			if left = left || !done; err != nil {
				return true, err
			}
		}
	}
}

const trimPage = 256

// trim deletes the expired entries of a log, and reports whether it has none left.
func (p *cleaning) trim(log string, keep time.Duration) (empty bool, _ error) {
	for limit := 1; ; limit = trimPage {
		list, _, err := p.feed(log, p.trimmed[log], limit)
		if err != nil || len(list) == 0 {
			return true, err
		}
		n := slices.IndexFunc(list, func(e store.LogEntry) bool {
			return !p.expired(e, keep) || !p.free(e)
		})
		if n >= 0 {
			list = list[:n]
		}
		if err := p.shard.Drop(p.tenure.Context(), list, nil); err != nil {
			return false, err
		}
		if len(list) > 0 {
			p.trimmed[log] = list[len(list)-1].Seq
		}
		if n >= 0 {
			return false, nil
		}
	}
}
