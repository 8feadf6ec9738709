// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/place/internal/pace"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// consumer is what Consume declares.
type consumer struct {
	d   *declaration
	log *logType
	run func(ctx context.Context, r reader, batch []store.LogEntry) error
}

func (c *consumer) placed() *declaration { return c.d }

// Consume declares a consumer of the entries of all keys. Give the result to [Start] or service.Main.
//
// Each node calls run with batches of up to 1,000 entries of the shards that it holds, one batch at a time. The entries
// of a key come in order, at least once: after a crash or a move, the latest may come again. The context is canceled
// then, or after a minute, but the next holder does not wait: use Key and Cursor to recognize a repeat or a late write.
// If run fails or panics, it gets the entries again after a pause, without limit.
//
// Nothing is skipped, and no entry is deleted before run has had it, not even with its entity.
//
// The name is stored. A consumer with a new name starts from the oldest entry.
func (k *KeyLog[T]) Consume(name string, run func(ctx context.Context, batch []Logged[T]) error) Placed {
	return &consumer{declare(name, nil), k.l, func(ctx context.Context, r reader, entries []store.LogEntry) error {
		batch, err := k.decode(r, entries)
		if err != nil {
			return err
		}
		return run(ctx, batch)
	}}
}

// feeder runs a consumer on a node.
type feeder struct {
	*consumer
	id   store.Consumer
	l    *localKind
	kick chan struct{}

	mu      sync.Mutex // a leaf
	behind  map[*logbook]*arrears
	failure string // of the last batch
}

// arrears says that a shard may have entries for a consumer.
type arrears struct {
	since   time.Time // of the oldest, as far as that is known
	commits int
	turn    time.Time // when it was last read
}

const (
	maxBatch      = 1000
	maxBatchSize  = 4 << 20
	batchShards   = 50
	batchTime     = time.Minute
	batchLinger   = 50 * time.Millisecond
	consumerRetry = 30 * time.Second // the longest pause
)

// addConsumers attaches the consumers that Start was given to their kinds.
func (p *Placer) addConsumers(placed []Placed) error {
	for _, x := range placed {
		c, ok := x.(*consumer)
		if !ok {
			continue
		}
		id, err := store.Consumer{Log: c.log.name, Name: c.d.name}, validName(c.d.name)
		i := slices.IndexFunc(c.log.kinds, func(k *entityKind) bool { return p.kinds[k] != nil })
		if i < 0 {
			err = errors.New("no kind of this node has the log: pass that to place.Entities, and the kind to service.Main")
		} else if slices.ContainsFunc(p.kinds[c.log.kinds[i]].feeders, func(f *feeder) bool { return f.id == id }) {
			err = errors.New("it is declared twice")
		}
		if err != nil {
			return fmt.Errorf("consumer %q of log %q: %w", id.Name, id.Log, err)
		}
		l := p.kinds[c.log.kinds[i]]
		f := &feeder{consumer: c, id: id, l: l, kick: make(chan struct{}, 1), behind: map[*logbook]*arrears{}}
		l.feeders = append(l.feeders, f)
		p.office.spawn(f.feed)
	}
	return nil
}

func (f *feeder) notify(b *logbook) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.behind[b] == nil {
		f.behind[b] = &arrears{since: f.l.p.clock.Now()}
		pace.Poke(f.kick)
	}
	f.behind[b].commits++
}

// feed runs until the office is closed.
func (f *feeder) feed() {
	ctx := f.l.p.office.context
	for failures := 0; ; {
		shares := f.next()
		if len(shares) == 0 {
			select {
			case <-f.kick:
			case <-ctx.Done():
				return
			}
			sleep(ctx, batchLinger)
			continue
		}
		full, err := f.deliver(ctx, shares)
		f.mu.Lock()
		if f.failure = ""; err != nil {
			f.failure = setbackOf(err).Text
		}
		f.mu.Unlock()
		pause := batchLinger
		if failures++; err == nil {
			failures = 0
		} else {
			pause = max(setbackOf(err).After, queue.Jitter(backoff(failures, queue.FirstRetry, consumerRetry), f.id.Name, failures))
		}
		if err != nil && failures&(failures-1) == 0 && ctx.Err() == nil {
			f.l.p.node.Logger().Warn("consumer failed, retrying", "log", f.id.Log, "consumer", f.id.Name, "attempts", failures, "error", guard.ErrorText(err))
		}
		if (err != nil || !full && len(shares) < batchShards) && !sleep(ctx, pause) || ctx.Err() != nil {
			return
		}
	}
}

// share is the part of one shard in a batch.
type share struct {
	b       *logbook
	commits int
	entries []store.LogEntry
	more    bool
	err     error
}

// next returns the shards whose turn it is.
func (f *feeder) next() (shares []share) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.behind, func(b *logbook, _ *arrears) bool { return b.c.Running().Err() != nil })
	order := slices.SortedFunc(maps.Keys(f.behind), func(a, b *logbook) int { return f.behind[a].turn.Compare(f.behind[b].turn) })
	for _, b := range order[:min(len(order), batchShards)] {
		f.behind[b].turn = time.Now()
		shares = append(shares, share{b: b, commits: f.behind[b].commits})
	}
	return shares
}

// deliver reads and runs one batch. full says that more entries are waiting.
func (f *feeder) deliver(ctx context.Context, shares []share) (full bool, err error) {
	began := f.l.p.clock.Now()
	var reads sync.WaitGroup
	for i := range shares {
		reads.Go(func() { f.read(&shares[i], len(shares)) })
	}
	reads.Wait()
	var batch []store.LogEntry
	var unread error
	shares = slices.DeleteFunc(shares, func(s share) bool {
		if s.err != nil && s.b.c.Running().Err() == nil {
			unread = s.err
		}
		return s.err != nil || !s.b.c.t.valid()
	})
	for _, s := range shares {
		batch = append(batch, s.entries...)
	}
	if batch = slices.DeleteFunc(batch, func(e store.LogEntry) bool { return e.Data == nil }); len(batch) > 0 {
		f.l.p.step("before consumer", f.id.Name)
		if err := f.call(ctx, batch, shares); err != nil {
			return false, err
		}
		f.l.p.step("after consumer", f.id.Name)
	}
	for _, s := range shares {
		since := began
		if n := len(s.entries); n > 0 && s.b.c.t.valid() {
			if s.b.advance(f.id, s.entries[n-1].Seq); s.more {
				since = micro(s.entries[n-1].At)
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

func (f *feeder) read(s *share, of int) {
	ctx, cancel := context.WithTimeout(s.b.c.Context(), store.Timeout)
	defer cancel()
	var feed []store.LogEntry
	if feed, s.more, s.err = s.b.feed(f.id.Log, s.b.position(f.id), maxBatch/of); s.err != nil || len(feed) == 0 {
		return
	}
	s.entries, s.err = s.b.c.t.store.WithData(ctx, feed, maxBatchSize/of)
	s.more = s.more || len(s.entries) < len(feed)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behind[s.b].since = micro(feed[0].At)
}

// call returns when the function has, or the office is closed.
func (f *feeder) call(life context.Context, batch []store.LogEntry, shares []share) error {
	ctx, cancel := context.WithTimeout(life, batchTime)
	defer cancel()
	for _, s := range shares {
		if len(s.entries) > 0 { // the next holder gets them too
			defer context.AfterFunc(s.b.c.Context(), cancel)()
		}
	}
	defer time.AfterFunc(batchTime+jobCancelTime, func() {
		f.l.p.node.Logger().Error("consumer did not return after its timeout", "log", f.id.Log, "consumer", f.id.Name)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.failure = "it did not return after its timeout"
	}).Stop()
	var err error
	select {
	case p := <-guard.Go(func() { err = f.run(ctx, f.l, batch) }):
		if p != nil {
			f.l.p.node.Logger().Error("consumer panicked", "log", f.id.Log, "consumer", f.id.Name, "panic", p.Value, "stack", p.Stack)
			return &banyan.PanicError{Value: p.Value}
		}
		return err
	case <-life.Done():
		return life.Err()
	}
}

// ConsumerStats describes a consumer in the shards that a node holds.
type ConsumerStats struct {
	Kind, Log, Name string
	Lag             time.Duration // the age of the oldest entry that it has not had
	Error           string        // if its last batch has failed
}

func (f *feeder) stats() ConsumerStats {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := ConsumerStats{Kind: f.l.kind.d.name, Log: f.id.Log, Name: f.id.Name, Error: f.failure}
	for b, a := range f.behind {
		if b.c.Running().Err() == nil {
			s.Lag = max(s.Lag, f.l.p.clock.Now().Sub(a.since))
		}
	}
	return s
}
