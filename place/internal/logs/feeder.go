// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A feeder alternates between two sources, and makes one call at a time:
//
//   - The feeds of its shards (feeder_feed.go). A batch that fails is halved. If a single entry fails, its key is set
//     aside as a hold, and the feed continues without that key.
//   - The holds (feeder_holds.go). Each is retried by the rules of a job, and is released when it has caught up.
//
// feeder_call.go makes the call, and notes it in the rows if it may kill the node.

// Scheduler has the rules that consumers share with jobs.
type Scheduler interface {
	// Resumed waits while a consumer is paused. It reports false if ctx is done first.
	Resumed(ctx context.Context, c store.Consumer) bool
	// Setback classifies the error of a call.
	Setback(err error) retry.Setback
	// Decided reports the setback of an entry, for alarms.
	Decided(id string, s retry.Setback, d retry.Decision)
	// Letter returns the dead letter of a hold.
	Letter(h store.Hold) store.Item
	// Listed is called after a letter has been stored.
	Listed(letter store.Item)
}

// Feeder runs a consumer on a node.
type Feeder struct {
	ID   store.Consumer
	kind *Kind
	run  func(context.Context, []store.LogEntry) error
	kick chan struct{}

	// Of the goroutine.
	round    round
	memory   *budget.Account // of round
	size     batchSize
	failures int       // of the feed, in a row
	resumeAt time.Time // of the feed
	// askedUntil is the end of the pause for which the consumer has asked, of the feed and of all holds.
	askedUntil time.Time

	mu      sync.Mutex // a leaf
	behind  map[*Book]*arrears
	holding map[*Book]bool // those that may have holds
	failure string         // of the last batch of the feed
}

const (
	maxBatch     = 1000
	maxBatchSize = 4 << 20
	batchLinger  = 50 * time.Millisecond
	// forever is the pause of a source that has nothing to do.
	forever = time.Duration(1<<63 - 1)
)

// AddFeeder declares a consumer. The caller starts Run.
func (k *Kind) AddFeeder(id store.Consumer, run func(context.Context, []store.LogEntry) error) *Feeder {
	f := &Feeder{
		ID:      id,
		kind:    k,
		run:     run,
		memory:  k.Memory.Open("consumer " + id.Name),
		kick:    make(chan struct{}, 1),
		size:    batchSize{limit: maxBatch},
		behind:  map[*Book]*arrears{},
		holding: map[*Book]bool{},
	}
	k.Feeders = append(k.Feeders, f)
	return f
}

// Declares reports whether a consumer has been added.
func (k *Kind) Declares(id store.Consumer) bool {
	return slices.ContainsFunc(k.Feeders, func(f *Feeder) bool { return f.ID == id })
}

// notify says that a book may have new entries, or holds that are due. since is the time of the oldest such entry, or
// zero if there is none.
func (f *Feeder) notify(b *Book, since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	a := f.behind[b]
	if a == nil {
		a = &arrears{}
		f.behind[b] = a
		f.holding[b] = true
		pace.Poke(f.kick)
	}
	if a.since.IsZero() || !since.IsZero() && since.Before(a.since) {
		a.since = since
	}
	a.commits++
}

// Run delivers batches until ctx is done.
func (f *Feeder) Run(ctx context.Context) {
	for ctx.Err() == nil {
		pause := forever
		for _, step := range []func(context.Context) time.Duration{f.stepFeed, f.stepHolds} {
			if wait := time.Until(f.askedUntil); wait > 0 {
				pause = wait
				break
			}
			if !f.kind.Scheduler.Resumed(ctx, f.ID) || ctx.Err() != nil {
				return
			}
			pause = min(pause, step(ctx))
		}
		if pause > 0 {
			f.wait(ctx, pause)
		}
	}
}

// wait returns after a pause, or when a shard has news. The feed then lingers, so that its batch fills.
func (f *Feeder) wait(ctx context.Context, pause time.Duration) {
	var due <-chan time.Time
	if pause != forever {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-f.kick:
		if !time.Now().Before(f.resumeAt) {
			f.pauseFeed(batchLinger)
		}
	case <-due:
	case <-ctx.Done():
	}
}

// pauseAll applies the consumer's NotNow.
func (f *Feeder) pauseAll(s retry.Setback) {
	f.setFailure(s.Text)
	f.askedUntil = time.Now().Add(s.After)
}

// batchSize is the number of entries that a consumer gets at a time.
type batchSize struct {
	limit int
	// doubtful is how many entries of the last batch that failed have not succeeded since. The limit stays meanwhile.
	doubtful int
}

func (s *batchSize) failed(entries int, took time.Duration) {
	if took >= batchTime { // each further halving could cost as long, and deliver the same entries again
		s.limit = 1
		s.doubtful = 0
		return
	}
	s.limit = max(entries/2, 1)
	s.doubtful = entries
}

func (s *batchSize) succeeded(entries int, took time.Duration) {
	s.doubtful = max(s.doubtful-entries, 0)
	if s.doubtful == 0 && entries == s.limit && took < batchTime/4 {
		s.limit = min(2*s.limit, maxBatch)
	}
}

func (f *Feeder) setFailure(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failure = text
}

// Stats describes a consumer on a node.
type Stats struct {
	Lag     time.Duration // the age of the oldest entry that it has not had
	Held    int           // keys that it has set aside
	Failure string        // of its last batch, or else of the oldest entry that it has set aside
}

// Stats may be called at any time.
func (f *Feeder) Stats() (s Stats) {
	now := f.kind.Clock.Now()
	var oldest time.Duration
	f.eachHold(func(_ *reading, h *hold) {
		s.Held++
		age := now.Sub(time.UnixMicro(h.At))
		s.Lag = max(s.Lag, age)
		if h.Error != "" && (s.Failure == "" || age > oldest) {
			s.Failure, oldest = h.Error, age
		}
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	for b, a := range f.behind {
		if b.tenure.Running().Err() == nil && !a.since.IsZero() {
			s.Lag = max(s.Lag, now.Sub(a.since))
		}
	}
	s.Failure = cmp.Or(f.failure, s.Failure)
	return s
}

// eachHold calls visit with the mu of the hold's book held.
func (f *Feeder) eachHold(visit func(*reading, *hold)) {
	f.mu.Lock()
	books := slices.Collect(maps.Keys(f.holding))
	f.mu.Unlock()
	for _, b := range books {
		b.mu.Lock()
		if r := b.readings[f.ID]; r == nil || len(r.holds) == 0 || b.tenure.Running().Err() != nil {
			f.setHolding(b, false)
		} else {
			for _, h := range r.holds {
				visit(r, h)
			}
		}
		b.mu.Unlock()
	}
}

// setHolding is called with the mu of b held.
func (f *Feeder) setHolding(b *Book, holds bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if holds {
		f.holding[b] = true
	} else {
		delete(f.holding, b)
	}
}
