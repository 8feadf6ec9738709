// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A reader that finds a record without some of this build's fields asks the key's shard to commit their defaults (see
// activation_defaults.go), and reads again. It asks once, and takes what it then finds: the holder judges by its own
// build, whose calls do not see the fields that it does not know.

func init() { banyan.RegisterCall[defaultsQuery]("") } // it may get fields

const (
	// defaultsWorkers is how many constructors the pages, exports and index builds of one kind and node run at a time.
	defaultsWorkers = 32
	// operatorWait is how long an operator's read waits for a constructor, which may be what is broken.
	operatorWait = 2 * time.Second
)

// isBuiltIn reports whether the kind is one of Banyan's, whose constructors set no saved field. l may be nil.
func (l *localKind) isBuiltIn() bool {
	return l != nil && (l.kind.d.name == runKind || l.kind.d.name == deskKind)
}

// checkedID returns the value for localKind.checked. No index has such an id, because none has an empty name.
func (l *localKind) checkedID() string {
	if l.isBuiltIn() || l.kind.d.checkReadable() != nil || l.format.state.typ == nil {
		return ""
	}
	sum := sha256.Sum256(l.format.state.schema().Marshal())
	return fmt.Sprintf(":fields %x", sum[:8])
}

// lacksDefaults reports whether a call may see another state than a reader of r. l may be nil.
func (l *localKind) lacksDefaults(r store.Record) bool {
	if l == nil || l.checked == "" || r.Version != 0 {
		return false
	}
	s := l.format.state
	return s.typ.Lacks(r.Data, s.rules) && !r.Evaluated([]string{l.checked})
}

// recordWithDefaults is record for a state that the program gets.
func (l *localKind) recordWithDefaults(ctx context.Context, key string) (store.Record, []store.Element, error) {
	r, elements, err := l.record(ctx, key)
	if err != nil || !l.lacksDefaults(r) {
		return r, elements, err
	}
	if err := l.requestDefaults(ctx, newDefaultsQuery(ctx, key)); err != nil {
		return store.Record{}, nil, err
	}
	return l.record(ctx, key)
}

// recordForOperator is recordWithDefaults, except that it returns the record as it is if the entity cannot start.
func (l *localKind) recordForOperator(ctx context.Context, key string) (store.Record, []store.Element, error) {
	brief, cancel := context.WithTimeout(ctx, operatorWait)
	defer cancel()
	if r, elements, err := l.recordWithDefaults(brief, key); err == nil {
		return r, elements, nil
	}
	return l.record(ctx, key)
}

// peekAll reads the records of keys as recordWithDefaults does.
func (l *localKind) peekAll(ctx context.Context, keys []string) ([]store.Stored, error) {
	list, err := l.space.PeekAll(ctx, keys, l.partOf, true)
	var lacking []string
	for _, s := range list {
		if l.lacksDefaults(s.Record) {
			lacking = append(lacking, s.Key)
		}
	}
	if err != nil || len(lacking) == 0 {
		return list, err
	}
	if err := l.requestAllDefaults(ctx, lacking); err != nil {
		return nil, err
	}
	return l.space.PeekAll(ctx, keys, l.partOf, true)
}

// requestAllDefaults calls requestDefaults for all keys, and returns one of the errors.
func (l *localKind) requestAllDefaults(ctx context.Context, keys []string) (failure error) {
	query := newDefaultsQuery(ctx, "")
	ctx, cancel := context.WithCancel(ctx) // that of a process is valid only on its own goroutine
	defer cancel()
	var work sync.WaitGroup
	var first sync.Once
	slots := l.defaultsSlots
	if query.FromConstructor { // which may be running in one of the slots
		slots = make(chan struct{}, defaultsWorkers)
	}
	for _, key := range keys {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			work.Wait()
			return context.Cause(ctx)
		}
		work.Go(func() {
			defer func() { <-slots }()
			if err := l.requestDefaults(ctx, defaultsQuery{key, query.FromConstructor}); err != nil {
				first.Do(func() { failure = fmt.Errorf("key %q: %w", key, err) })
			}
		})
	}
	work.Wait()
	return failure
}

func (l *localKind) requestDefaults(ctx context.Context, m defaultsQuery) error {
	ctx, cancel := context.WithCancel(ctx) // as above
	defer cancel()
	// A call with the context of a handler would be an effect of its turn, and release its casts.
	own, stop := context.WithCancel(l.p.office.context)
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	_, err := callShard(own, l.shardOf(m.Key), m, banyan.Timeout(defaultStartTimeout+leaveTime))
	switch {
	case err == nil, errors.Is(err, banyan.ErrNotUnderstood): // the holder has an earlier release
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	return fmt.Errorf("run the constructor for the fields that the stored state lacks: %w", err)
}

// defaultsQuery asks a shard to commit the defaults that the record of a key lacks.
type defaultsQuery struct {
	Key string
	// FromConstructor says not to wait for a start that is under way, whose constructor may be waiting for the reader.
	FromConstructor bool
}

func newDefaultsQuery(ctx context.Context, key string) defaultsQuery {
	a, _ := hooks.Sender(ctx).(*activation)
	return defaultsQuery{key, a != nil && a.inConstructor()}
}

func (defaultsQuery) Idempotent() bool { return true }

func (m defaultsQuery) Call(s *shard, _ *banyan.Self) (bool, error) {
	if e := s.entities[m.Key]; m.FromConstructor && e != nil && e.a != nil {
		return false, nil
	}
	return false, s.queueDeletion(m.Key, deletion{purpose: forDefaults, retries: true})
}

// answerDefaults answers all defaultsQuery that wait. Otherwise readers could keep callers from starting the entity.
func (e *entity) answerDefaults(err error) {
	e.todo().deletions = slices.DeleteFunc(e.todo().deletions, func(d deletion) bool {
		if d.purpose == forDefaults && err != nil {
			_ = d.reply.Fail(err) // the caller may have given up
		} else if d.purpose == forDefaults {
			_ = d.reply.Reply(false) // likewise
		}
		return d.purpose == forDefaults
	})
}

// defaultsStopped is called when an activation for defaults has stopped.
func (s *shard) defaultsStopped(e *entity, a *activation) {
	if a.started || a.reason == banyan.ErrNormal && a.pid.IsZero() {
		e.answerDefaults(nil)
		return
	}
	s.local.figures.failed.Add(1)
	logqueue.Of(s.p.node).Error("entity failed to start", "name", a.name, "error", a.reason)
	e.answerDefaults(a.reason)
}

// indexDefaults has the defaults committed after a key was restored from the backup of an earlier build. Its index
// entries lack them, and the backfill may be over.
func (s *shard) indexDefaults(a *activation) {
	if a.purpose != forReplace || len(s.local.indexes) == 0 || !s.local.lacksDefaults(*a.record) {
		return
	}
	keys := []string{a.key}
	s.self.Go(func(ctx context.Context) error {
		_ = s.local.requestAllDefaults(ctx, keys) // the shard logs it
		return nil
	})
}
