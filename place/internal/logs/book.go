// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Kind describes the logs of a kind on a node. Its exported fields do not change once it has a Book.
type Kind struct {
	Name    string
	Keep    map[string]time.Duration // the retention of each declared log; 0: unlimited
	Feeders []*Feeder
	Node    *banyan.Node
	Clock   *wallclock.Clock
	Memory  *budget.Pool
	Step    func(what, name string) // reports a point at which a test may kill the node
	// Scheduler has the rules that consumers share with jobs.
	Scheduler Scheduler

	books sync.Map // store.Address to the *Book that is running
}

// BookOf returns the book of a shard that the node holds, or nil.
func (k *Kind) BookOf(shard store.Address) *Book {
	stored, _ := k.books.Load(shard)
	b, _ := stored.(*Book)
	return b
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

	first store.Seq // below all numbers of this tenure

	mu   sync.Mutex
	last uint64 // the counter of the last number, without its check
	// open has the first number of each batch whose commit has not ended, in order. Commits of different entities
	// end in any order, so consumers and retention stop before the first of these.
	open     []store.Seq
	readings map[store.Consumer]*reading // nil until they have been loaded
	staged   bool                        // an entry or a cut has been
	cuts     []store.LogEntry            // whose commits have ended since the last pass, up to maxNewCuts
	idle     bool                        // no entry waits for its retention
	held     bool                        // consumers keep entries from being deleted
	putBack  bool                        // there may be entries before trimmed
	edited   store.Seq                   // the oldest entry that has been edited since the last pass, or ""

	// Of the goroutine: by log, up to where entries have been deleted.
	trimmed map[string]store.Seq
	blocked blockedCuts // likewise of the goroutine
}

// NewBook returns the book of a shard that is held under a token. The caller starts Run.
func NewBook(k *Kind, t Tenure, shard *store.Shard, token uint64) *Book {
	b := &Book{kind: k, tenure: t, shard: shard, token: token, kick: make(chan struct{}, 1),
		last: firstCounter(k.Clock.Now()), blocked: blockedCuts{unknown: true}, trimmed: map[string]store.Seq{}}
	b.first = store.NewSeq(token, b.last)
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
	b.Reserve(entries, true)
	return entries
}

// Reserve numbers the entries that have no number. With opens, consumers do not pass the first of those until
// Committed is called with it. A turn may call it before Stage, to learn the numbers.
func (b *Book) Reserve(entries []store.LogEntry, opens bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.staged = true
	for i, e := range entries {
		if e.Seq != "" {
			continue
		}
		b.last += counterStep
		entries[i].Seq = store.NewSeq(b.token, b.last|check(b.kind.Name, e.Base(), e.Key))
		if opens {
			b.open = append(b.open, entries[i].Seq)
			opens = false
		}
	}
}

// Release ends a reservation whose entries are not staged.
func (b *Book) Release(first store.Seq) {
	b.Committed([]store.LogEntry{{Log: "-", Seq: first}}) // without a name it would be a cut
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
			b.noteCut(e)
			wake = true
		}
		if e.IsEdit() { // retention may have deleted the entry that the commit has replaced
			_, target := e.Edit()
			b.edited = min(cmp.Or(b.edited, target), target)
			wake = true
			b.noteEdit(e)
		}
	}
	b.idle = false
	loaded := b.readings != nil
	b.mu.Unlock()
	if wake {
		pace.Poke(b.kick)
	}
	if loaded {
		b.notifyFeeders(b.kind.Clock.Now())
	}
}

func (b *Book) notifyFeeders(since time.Time) {
	for _, f := range b.kind.Feeders {
		f.notify(b, since)
	}
}

// oldestFor returns the time of the first entry that a consumer has not passed, or zero. A paused one reads nothing.
func (b *Book) oldestFor(c store.Consumer) time.Time {
	b.mu.Lock()
	after := b.readings[c].progress.After
	b.mu.Unlock()
	list, _, err := b.feed(c.Log, after, 1)
	switch {
	case err != nil:
		return b.kind.Clock.Now()
	case len(list) == 0:
		return time.Time{}
	}
	return time.UnixMicro(list[0].At)
}

// feed returns the entries that follow after, as far as no earlier one can appear. more says that there may be others.
func (b *Book) feed(log string, after store.Seq, limit int) (list []store.LogEntry, more bool, err error) {
	b.mu.Lock()
	end := store.NewSeq(b.token, b.last+counterStep)
	if len(b.open) > 0 {
		end = b.open[0]
	}
	b.mu.Unlock()
	list, err = b.shard.Feed(b.tenure.Context(), log, after, limit)
	list = slices.DeleteFunc(list, func(e store.LogEntry) bool { return e.Seq >= end })
	return list, len(list) == limit, err
}

// Run loads the positions of the consumers, and deletes entries until the tenure ends.
func (b *Book) Run() {
	ctx := b.tenure.Context()
	b.kind.books.Store(b.shard.Address(), b)
	context.AfterFunc(ctx, func() { b.kind.books.CompareAndDelete(b.shard.Address(), b) })
	for b.load() != nil {
		if !backoff.Sleep(ctx, pace.ScanRetry) {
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
		timer.Stop()
		if err != nil {
			timer.ResetDeadline(time.Second, pace.MaxSleep)
		} else if next != 0 {
			timer.ResetDeadline(b.kind.Clock.Until(next), pace.MaxSleep)
		}
		backoff.Sleep(ctx, max(pace.ScanRetry, 4*time.Since(began))) // cleaning takes a fifth of the time at most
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
	if err := b.loadReadings(); err != nil {
		return err
	}
	for _, f := range b.kind.Feeders {
		f.notify(b, b.oldestFor(f.ID))
	}
	return nil
}
