// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	batchShards = 50
	// shortPause is the longest pause after a failure that the feed gets past, by halving its batch or with a hold.
	// During an outage of the other system, a node sets one key aside in that time.
	shortPause = time.Second
	// longPause is the longest pause after any other failure.
	longPause = 30 * time.Second
	// roundTime is how long entries are delivered without being read again. A turn may have erased them meanwhile.
	roundTime = time.Second
)

// arrears says that a shard may have entries for a consumer.
type arrears struct {
	since   time.Time // of the oldest, as far as that is known; zero if it has none
	commits int
	turn    time.Time // when it was last read
}

// round is one read of the feeds. It is delivered in one batch, unless something fails.
type round struct {
	shares []*share  // those that have entries left
	began  time.Time // by the wall clock
	read   time.Time // when the reads had returned
	urgent bool      // more entries are waiting
}

// share is the part of one shard in a round.
type share struct {
	b       *Book
	commits int
	turn    time.Time        // of the shard, before this round
	entries []store.LogEntry // that the consumer has not passed
	more    bool
	err     error
}

func (s *share) usable() bool { return s.b.tenure.Running().Err() == nil && s.b.tenure.Valid() }

func (f *Feeder) pauseFeed(d time.Duration) time.Duration {
	f.resumeAt = time.Now().Add(d)
	return d
}

// stepFeed makes at most one call, and returns the time until it has more to do.
func (f *Feeder) stepFeed(ctx context.Context) time.Duration {
	if wait := time.Until(f.resumeAt); wait > 0 {
		return wait
	}
	f.round.shares = slices.DeleteFunc(f.round.shares, func(s *share) bool { return !s.usable() })
	if time.Since(f.round.read) > roundTime {
		f.round.shares = nil
	}
	if len(f.round.shares) == 0 {
		f.memory.Set(0)
		shares := f.next()
		if len(shares) == 0 {
			f.endFailures()
			return forever
		}
		if err := f.readRound(shares); err != nil {
			return f.pauseFeed(f.fail(err.Error(), shortPause))
		}
	}
	if pause := f.deliver(ctx); pause > 0 {
		return f.pauseFeed(pause)
	}
	if len(f.round.shares) == 0 && !f.round.urgent {
		return f.pauseFeed(batchLinger)
	}
	return 0
}

// next returns the shards whose turn it is.
func (f *Feeder) next() (shares []*share) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.behind, func(b *Book, _ *arrears) bool { return b.tenure.Running().Err() != nil })
	order := coldsort.Sorted(maps.Keys(f.behind), func(a, b *Book) int { return f.behind[a].turn.Compare(f.behind[b].turn) })
	for _, b := range order[:min(len(order), batchShards)] {
		shares = append(shares, &share{b: b, commits: f.behind[b].commits, turn: f.behind[b].turn})
		f.behind[b].turn = time.Now()
	}
	return shares
}

// readRound begins a round. A shard that cannot be read is an error only if no other has entries.
func (f *Feeder) readRound(shares []*share) (unread error) {
	f.round = round{began: f.kind.Clock.Now()}
	var reads sync.WaitGroup
	for _, s := range shares {
		reads.Go(func() { f.read(s, len(shares)) })
	}
	reads.Wait()
	f.round.read = time.Now()
	moreShards := len(shares) == batchShards
	for _, s := range shares {
		switch {
		case s.err != nil && s.b.tenure.Running().Err() == nil:
			unread = s.err
		case !s.usable():
			moreShards = false // it stays behind, and would make the feeder spin
		case len(s.entries) == 0:
			f.finish(s, f.round.began)
		case len(f.round.shares) > 0 && !f.memory.Allows(sizeOf(s.entries), budget.Essential):
			f.putFirst(s)
			f.round.urgent = true
		default:
			f.memory.Add(sizeOf(s.entries))
			f.round.shares = append(f.round.shares, s)
			f.round.urgent = f.round.urgent || s.more
		}
	}
	f.round.urgent = f.round.urgent || moreShards
	if len(f.round.shares) > 0 {
		return nil
	}
	return unread
}

func (f *Feeder) read(s *share, of int) {
	ctx, cancel := context.WithTimeout(s.b.tenure.Context(), store.Timeout)
	defer cancel()
	s.b.mu.Lock()
	after := s.b.readings[f.ID].progress.After
	s.b.mu.Unlock()
	var feed []store.LogEntry
	feed, s.more, s.err = s.b.feed(f.ID.Log, after, maxBatch/of)
	if s.err != nil || len(feed) == 0 {
		return
	}
	s.entries, s.err = s.b.shard.WithData(ctx, feed, maxBatchSize/of)
	s.more = s.more || len(s.entries) < len(feed)
	f.setArrears(s.b, time.UnixMicro(feed[0].At))
}

// putFirst gives a shard its turn back.
func (f *Feeder) putFirst(s *share) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behind[s.b].turn = s.turn
}

func sizeOf(entries []store.LogEntry) (bytes int) {
	for _, e := range entries {
		bytes += e.Size()
	}
	return bytes
}

func (f *Feeder) setArrears(b *Book, since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behind[b].since = since
}

// finish ends the share of a shard. since is no later than any entry that it may still have.
func (f *Feeder) finish(s *share, since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if a := f.behind[s.b]; s.more || a.commits != s.commits {
		a.since = since
	} else {
		delete(f.behind, s.b)
	}
}

// deliver runs the next batch of the round, and returns the pause after a failure, or 0.
func (f *Feeder) deliver(ctx context.Context) time.Duration {
	var batch batch
	for _, s := range f.round.shares {
		s.b.mu.Lock()
		r := s.b.readings[f.ID]
		full := batch.take(r, nil, s.entries, f.size.limit)
		s.b.mu.Unlock()
		if full {
			break
		}
	}
	began := time.Now()
	outcome, setback := f.attempt(ctx, &batch)
	switch outcome {
	case attemptSucceeded:
		f.size.succeeded(len(batch.entries), time.Since(began))
		if len(batch.entries) > 0 {
			f.endFailures()
		}
		f.passBatch(&batch)
		return 0
	case attemptPostponed:
		return retry.FirstPause
	}
	switch {
	case setback.Asked:
		f.pauseAll(setback)
		return setback.After
	case len(batch.entries) > 1:
		f.size.failed(len(batch.entries), time.Since(began))
		return f.fail(setback.Text, retry.FirstPause)
	case !f.setAside(&batch, setback, time.Since(began)):
		return f.fail(setback.Text, longPause)
	}
	f.size.doubtful = 0
	f.passBatch(&batch)
	if setback.Permanent || setback.Crashed || setback.After > 0 { // none of these suggests an outage of the other system
		return 0
	}
	return f.fail(setback.Text, shortPause)
}

// passBatch advances the shards of a batch.
func (f *Feeder) passBatch(batch *batch) {
	for i, p := range batch.parts {
		s := f.round.shares[i]
		if !s.b.tenure.Valid() {
			s.entries = nil
			continue
		}
		last := s.entries[p.count-1]
		s.b.mu.Lock()
		advance(&p.r.progress, last.Seq)
		p.r.save(store.ConsumerRows{})
		s.b.mu.Unlock()
		s.entries = s.entries[p.count:]
		switch {
		case len(s.entries) > 0:
			f.setArrears(s.b, time.UnixMicro(s.entries[0].At))
		case s.more:
			f.finish(s, time.UnixMicro(last.At))
		default:
			f.finish(s, f.round.began)
		}
	}
	f.round.shares = slices.DeleteFunc(f.round.shares, func(s *share) bool { return len(s.entries) == 0 })
}

// fail counts a failure of the feed, and returns the pause after it.
func (f *Feeder) fail(text string, longest time.Duration) time.Duration {
	f.setFailure(text)
	f.failures++
	f.logRetry(f.failures, "error", text)
	return retry.Jitter(backoff.Nth(f.failures-1, retry.FirstPause, longest), f.ID.Name, f.failures)
}

func (f *Feeder) endFailures() {
	f.failures = 0
	f.setFailure("")
}

// logRetry logs the attempts whose number is a power of two.
func (f *Feeder) logRetry(attempts int, attrs ...any) {
	if attempts&(attempts-1) == 0 {
		logqueue.Of(f.kind.Node).With("log", f.ID.Log, "consumer", f.ID.Name, "attempts", attempts).Warn("consumer failed, retrying", attrs...)
	}
}
