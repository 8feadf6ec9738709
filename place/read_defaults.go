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
//
// The constructor may need the process that reads. If it waits for this very read, the reader gets the record as it is:
// see read_defaults_cycle.go. If it needs a later turn, the read fails after handlerWait, and its retry succeeds.

func init() { banyan.RegisterCall[defaultsQuery]("") } // it may get fields

const (
	// defaultsWorkers is how many constructors the pages, exports and index builds of one kind and node run at a time.
	defaultsWorkers = 32
	// operatorWait is how long an operator's read waits for a constructor, which may be what is broken.
	operatorWait = 2 * time.Second
	// handlerWait is how long a handler's read waits. It is less than the default timeout of the constructor's calls.
	handlerWait = 2 * time.Second
)

var errHandlerWaited = Temporary(fmt.Errorf("the constructor has not returned within %v, and may be waiting for this process "+
	"(if it is, let it make its call with its own context, not on another goroutine): %w", handlerWait, banyan.ErrTimeout))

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
	if err := l.requestOwnDefaults(ctx, key); err != nil {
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

// peekAll reads the records of keys as recordWithDefaults does. former has them as they were without the defaults.
func (l *localKind) peekAll(ctx context.Context, keys []string) (list, former []store.Stored, err error) {
	list, err = l.space.PeekAll(ctx, keys, l.partOf, true)
	var lacking []string
	for _, s := range list {
		if l.lacksDefaults(s.Record) {
			lacking = append(lacking, s.Key)
		}
	}
	if err != nil || len(lacking) == 0 {
		return list, list, err
	}
	if err := l.requestAllDefaults(ctx, lacking); err != nil {
		return nil, nil, err
	}
	former = list
	list, err = l.space.PeekAll(ctx, keys, l.partOf, true)
	return list, former, err
}

// requestOwnDefaults calls requestDefaults for one key, which needs no slot.
func (l *localKind) requestOwnDefaults(ctx context.Context, key string) error {
	ctx, reader, done := beginDefaults(ctx)
	defer done()
	return l.requestDefaults(ctx, key, reader)
}

// requestAllDefaults calls requestDefaults for all keys, and returns one of the errors.
func (l *localKind) requestAllDefaults(ctx context.Context, keys []string) (failure error) {
	ctx, reader, done := beginDefaults(ctx)
	defer done()
	var work sync.WaitGroup
	var first sync.Once
	var spare chan struct{}
	if len(reader.chain) > 0 { // the constructors in all slots may be waiting for it
		spare = make(chan struct{}, 1)
	}
	for _, key := range keys {
		slots := l.defaultsSlots
		select {
		case slots <- struct{}{}:
		case spare <- struct{}{}:
			slots = spare
		case <-ctx.Done():
			work.Wait()
			return context.Cause(ctx)
		}
		work.Go(func() {
			defer func() { <-slots }()
			if err := l.requestDefaults(ctx, key, reader); err != nil {
				first.Do(func() { failure = fmt.Errorf("key %q: %w", key, err) })
			}
		})
	}
	work.Wait()
	return failure
}

// requestDefaults takes a context from beginDefaults.
func (l *localKind) requestDefaults(ctx context.Context, key string, reader defaultsReader) error {
	// A call with the context of a handler would be an effect of its turn, and release its casts.
	own, stop := context.WithCancelCause(l.p.office.context)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { stop(nil) })()
	m := defaultsQuery{Key: key, Chain: reader.chain}
	if len(reader.chain) > 0 {
		probes.Go(func() { stop(l.awaitCycle(own, key, reader.chain)) })
	}
	if !reader.deadline.IsZero() {
		m.Timeout = max(time.Until(reader.deadline), 1)
	}
	_, err := callShard(own, l.shardOf(key), m, banyan.Timeout(defaultStartTimeout+leaveTime))
	switch {
	case context.Cause(own) == errConstructorWaits:
		return nil
	case err == nil, errors.Is(err, banyan.ErrNotUnderstood): // the holder has an earlier release
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	return fmt.Errorf("run the constructor for the fields that the stored state lacks: %w", err)
}

// defaultsQuery asks a shard to commit the defaults that the record of a key lacks.
type defaultsQuery struct {
	Key     string
	Chain   readerChain
	Timeout time.Duration // after which the reader no longer waits, or 0
	Probe   bool          // only report whether the key's constructor is in Chain
}

// defaultsReader describes the process that reads. It is zero outside of one.
type defaultsReader struct {
	chain    readerChain
	deadline time.Time // zero if it has none
}

// beginDefaults is called on the goroutine of a reader before it waits, and done afterwards. Unlike the context of a
// process, wait is valid on any goroutine.
func beginDefaults(ctx context.Context) (wait context.Context, reader defaultsReader, done func()) {
	self, _ := ctx.(*banyan.Self)
	inTurn, _ := hooks.AsSelf(ctx)
	a, _ := hooks.Sender(inTurn).(*activation)
	if a != nil {
		self = a.self
	}
	switch {
	case self == nil:
		wait, done = context.WithCancel(ctx)
		return wait, defaultsReader{}, done
	case a != nil && a.inConstructor():
		wait, done = context.WithCancel(ctx)
		reader.chain = append(readerChain{a.pid}, a.StartAwaitedBy()...)
	default:
		wait, done = context.WithTimeoutCause(ctx, handlerWait, errHandlerWaited)
		reader.chain = handlerChain(self, a)
	}
	reader.deadline, _ = wait.Deadline()
	return wait, reader, done
}

func (defaultsQuery) Idempotent() bool { return true }

func (m defaultsQuery) Call(s *shard, _ *banyan.Self) (constructorWaits bool, _ error) {
	if e := s.entities[m.Key]; e != nil && e.a != nil && m.Chain.hasConstructor(e.a) {
		return true, nil
	}
	if m.Probe {
		return false, nil
	}
	return false, s.queueDeletion(m.Key, deletion{purpose: forDefaults, retries: true, from: m.waiter()})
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
