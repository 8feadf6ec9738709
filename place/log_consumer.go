// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// consumer is what Consume declares.
type consumer struct {
	d   *declaration
	log *logType
	run func(ctx context.Context, r reader, batch []store.LogEntry) error
}

func (c *consumer) placed() *declaration { return c.d }

// Consume declares a consumer, which processes the log entries of all keys in the background. Pass the result to
// [Start] or service.Main.
//
// Each node calls run with batches of up to 1,000 entries and edits from the shards that it holds, one batch at a
// time. The entries of a key are delivered in order and at least once: after a crash or a move, the most recent
// ones may be delivered again. The context of run is canceled in that case, and otherwise after a minute. The next
// holder of the shard does not wait for run to return, so use Logged.ID to detect a duplicate, and Logged.Cursor
// to detect a late write.
//
// The calls, posts and jobs that run sends with its context take effect once for each entry. When it first sends one
// without [Once] from a batch of several entries, that fails and cancels the context. The entries are then delivered
// again, and from then on each batch has one entry.
//
// If run returns an error or panics, the batch is halved repeatedly, down to a single entry. That entry blocks
// only its own key, and is retried with exponential backoff. After 20 attempts it is also listed as a
// [DeadLetter], until it succeeds. If the error is [Permanent], or the entry keeps crashing nodes, retries stop
// until an operator retries the dead letter, or discards it to skip the entry.
//
// If run marks its own error with [NotNow], the consumer pauses on that node. If it passes on such
// an error from a call, only the key is delayed. To pause a consumer on all nodes, call [Remote.PauseJobs] with
// "consumer/" followed by its name.
//
// An entry is kept until run has processed it, even if it expires or its entity is deleted. Only [KeyLog.Delete]
// removes it earlier.
//
// Progress is stored under name. A consumer with a new name starts from the oldest entry, so [Start] rejects a
// rename: see [Retire].
//
// A consumer is not notified when an entry expires or its entity is deleted. Edits name their entry by its cursor,
// which changes if a restore repeats the turn, so a sink that applies edits must store the cursor of each repeat.
func (k *KeyLog[T]) Consume(name string, run func(ctx context.Context, batch []Logged[T]) error) Placed {
	var sends atomic.Bool // run has sent something without a key
	return &consumer{declare(name, nil), k.l, func(ctx context.Context, r reader, entries []store.LogEntry) error {
		batch, err := k.decodeAll(ctx, r, entries)
		if err != nil {
			return err
		}
		names := make([]string, 0, 2*len(batch))
		for _, e := range batch {
			names = append(names, e.ID, e.Cursor)
		}
		if len(batch) > 1 && !sends.Load() {
			split, err := runBatch(context.WithValue(ctx, batchKey{}, names), name, func(ctx context.Context) error { return run(ctx, batch) })
			if !split {
				return err
			}
			sends.Store(true)
			batch, err = k.decodeAll(ctx, r, entries) // run may have changed it
			if err != nil {
				return err
			}
		}
		for i, e := range batch {
			ctx := context.WithValue(ctx, batchKey{}, names[2*i:2*i+2])
			err := runEntry(ctx, name, e.ID, e.Cursor, func(ctx context.Context) error { return run(ctx, batch[i:i+1:i+1]) })
			if err != nil {
				return err
			}
		}
		return nil
	}}
}

func (p *Placer) logsOf(d *declaration) *logs.Kind {
	keep := map[string]time.Duration{}
	for _, l := range d.logs {
		keep[l.name] = l.keep
	}
	return &logs.Kind{Memory: p.memory, Name: d.name, Keep: keep, Node: p.node, Clock: p.clock,
		Step: p.step, Scheduler: consumerScheduler{p.office, d.name}}
}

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
		} else if p.kinds[c.log.kinds[i]].logs.Declares(id) {
			err = errors.New("it is declared twice")
		}
		if err != nil {
			return fmt.Errorf("consumer %q of log %q: %w", id.Name, id.Log, err)
		}
		l := p.kinds[c.log.kinds[i]]
		f := l.logs.AddFeeder(id, func(ctx context.Context, batch []store.LogEntry) error {
			defer p.workMeter.ran(p.workMeter.now())
			return c.run(ctx, l, batch)
		})
		p.office.declareConsumerJob(id.Name)
		p.office.spawn(func() { f.Run(p.office.context) })
	}
	return nil
}

type batchKey struct{}

// entryIn returns the id or the cursor of an entry of the consumer of ctx that an idempotency key contains, or "".
func entryIn(ctx context.Context, key string) string {
	names, _ := ctx.Value(batchKey{}).([]string)
	for _, name := range names {
		if strings.Contains(key, name) {
			return name
		}
	}
	return ""
}
