// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Feeder runs a consumer on a node.
type Feeder struct {
	ID   store.Consumer
	kind *Kind
	run  func(context.Context, []store.LogEntry) error
	kick chan struct{}

	mu      sync.Mutex // a leaf
	behind  map[*Book]*arrears
	failure string // of the last batch
}

// arrears says that a shard may have entries for a consumer.
type arrears struct {
	since   time.Time // of the oldest, as far as that is known
	commits int
	turn    time.Time // when it was last read
}

const (
	maxBatch     = 1000
	maxBatchSize = 4 << 20
	batchShards  = 50
	batchTime    = time.Minute
	batchLinger  = 50 * time.Millisecond
	cancelTime   = time.Second // for the function to return after batchTime
)

// AddFeeder declares a consumer. The caller starts Run.
func (k *Kind) AddFeeder(id store.Consumer, run func(context.Context, []store.LogEntry) error) *Feeder {
	f := &Feeder{ID: id, kind: k, run: run, kick: make(chan struct{}, 1), behind: map[*Book]*arrears{}}
	k.Feeders = append(k.Feeders, f)
	return f
}

// Declares reports whether a consumer has been added.
func (k *Kind) Declares(id store.Consumer) bool {
	return slices.ContainsFunc(k.Feeders, func(f *Feeder) bool { return f.ID == id })
}

func (f *Feeder) notify(b *Book) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.behind[b] == nil {
		f.behind[b] = &arrears{since: f.kind.Clock.Now()}
		pace.Poke(f.kick)
	}
	f.behind[b].commits++
}

// Run delivers batches until ctx is done.
func (f *Feeder) Run(ctx context.Context) {
	for failures := 0; f.kind.Resumed(ctx); {
		shares := f.next()
		if len(shares) == 0 {
			select {
			case <-f.kick:
			case <-ctx.Done():
				return
			}
			pace.Sleep(ctx, batchLinger)
			continue
		}
		// A shard whose tenure is invalid stays behind, and would make this loop spin.
		moreShards := len(shares) == batchShards && !slices.ContainsFunc(shares, func(s share) bool { return !s.b.tenure.Valid() })
		full, err := f.deliver(ctx, shares)
		pause, failure := batchLinger, ""
		if failures++; err == nil {
			failures = 0
		} else {
			pause, failure = f.kind.Retry(f.ID.Name, failures, err)
		}
		if _, unread := errors.AsType[unreadError](err); unread {
			pause = min(pause, maxUnreadPause)
		}
		f.setFailure(failure)
		if err != nil && failures&(failures-1) == 0 && ctx.Err() == nil {
			logqueue.Of(f.kind.Node).Warn("consumer failed, retrying", "log", f.ID.Log, "consumer", f.ID.Name, "attempts", failures, "error", guard.ErrorText(err))
		}
		if (err != nil || !full && !moreShards) && !pace.Sleep(ctx, pause) || ctx.Err() != nil {
			return
		}
	}
}

// maxUnreadPause follows an unreadError. The other shards wait that long, too.
const maxUnreadPause = time.Second

// unreadError is the failure to read a shard, as opposed to one of the consumer.
type unreadError struct{ error }

func (e unreadError) Unwrap() error { return e.error }

// share is the part of one shard in a batch.
type share struct {
	b       *Book
	commits int
	entries []store.LogEntry
	more    bool
	err     error
}

// next returns the shards whose turn it is.
func (f *Feeder) next() (shares []share) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.behind, func(b *Book, _ *arrears) bool { return b.tenure.Running().Err() != nil })
	order := slices.SortedFunc(maps.Keys(f.behind), func(a, b *Book) int { return f.behind[a].turn.Compare(f.behind[b].turn) })
	for _, b := range order[:min(len(order), batchShards)] {
		f.behind[b].turn = time.Now()
		shares = append(shares, share{b: b, commits: f.behind[b].commits})
	}
	return shares
}

// deliver reads and runs one batch. full says that more entries are waiting.
func (f *Feeder) deliver(ctx context.Context, shares []share) (full bool, err error) {
	began := f.kind.Clock.Now()
	var reads sync.WaitGroup
	for i := range shares {
		reads.Go(func() { f.read(&shares[i], len(shares)) })
	}
	reads.Wait()
	var batch []store.LogEntry
	var unread error
	shares = slices.DeleteFunc(shares, func(s share) bool {
		if s.err != nil && s.b.tenure.Running().Err() == nil {
			unread = unreadError{s.err}
		}
		return s.err != nil || !s.b.tenure.Valid()
	})
	for _, s := range shares {
		batch = append(batch, s.entries...)
	}
	if batch = slices.DeleteFunc(batch, func(e store.LogEntry) bool { return e.Data == nil }); len(batch) > 0 {
		f.kind.Step("before consumer", f.ID.Name)
		if err := f.call(ctx, batch, shares); err != nil {
			return false, err
		}
		f.kind.Step("after consumer", f.ID.Name)
	}
	for _, s := range shares {
		since := began
		if n := len(s.entries); n > 0 && s.b.tenure.Valid() {
			if s.b.advance(f.ID, s.entries[n-1].Seq); s.more {
				since = time.UnixMicro(s.entries[n-1].At)
			}
		}
		f.mu.Lock()
		if a := f.behind[s.b]; s.more || a.commits != s.commits {
			a.since = since
		} else {
			delete(f.behind, s.b)
		}
		f.mu.Unlock()
		full = full || s.more
	}
	if len(batch) > 0 {
		return full, nil // a shard that cannot be read does not slow the others down
	}
	return full, unread
}

func (f *Feeder) read(s *share, of int) {
	ctx, cancel := context.WithTimeout(s.b.tenure.Context(), store.Timeout)
	defer cancel()
	var feed []store.LogEntry
	if feed, s.more, s.err = s.b.feed(f.ID.Log, s.b.position(f.ID), maxBatch/of); s.err != nil || len(feed) == 0 {
		return
	}
	s.entries, s.err = s.b.shard.WithData(ctx, feed, maxBatchSize/of)
	s.more = s.more || len(s.entries) < len(feed)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behind[s.b].since = time.UnixMicro(feed[0].At)
}

// call returns when the function has, or life is done.
func (f *Feeder) call(life context.Context, batch []store.LogEntry, shares []share) error {
	ctx, cancel := context.WithTimeout(life, batchTime)
	defer cancel()
	for _, s := range shares {
		if len(s.entries) > 0 { // the next holder gets them too
			defer context.AfterFunc(s.b.tenure.Context(), cancel)()
		}
	}
	defer time.AfterFunc(batchTime+cancelTime, func() {
		logqueue.Of(f.kind.Node).Error("consumer did not return after its timeout", "log", f.ID.Log, "consumer", f.ID.Name)
		f.setFailure("it did not return after its timeout")
	}).Stop()
	var err error
	select {
	case p := <-guard.Go(func() { err = f.run(ctx, batch) }):
		if p != nil {
			logqueue.Of(f.kind.Node).Error("consumer panicked", "log", f.ID.Log, "consumer", f.ID.Name, "panic", p.Value, "stack", p.Stack)
			return &banyan.PanicError{Value: p.Value}
		}
		return err
	case <-life.Done():
		return life.Err()
	}
}

func (f *Feeder) setFailure(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failure = text
}

// Stats returns the age of the oldest entry that the consumer has not had, and the error of its last batch.
func (f *Feeder) Stats() (lag time.Duration, failure string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for b, a := range f.behind {
		if b.tenure.Running().Err() == nil {
			lag = max(lag, f.kind.Clock.Now().Sub(a.since))
		}
	}
	return lag, f.failure
}
