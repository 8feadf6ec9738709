// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// All watchers of a key on one node share a subscription. It has two goroutines:
//
//   - listen asks the node of the key's shard to answer when the key may have changed: see watch_shard.go.
//   - run reads the committed state, or the new entries of a log, from the database, and publishes what has changed.
//
// Each answer, and every failure, causes a read, unless the answer has all new entries of a log. So losing one delays a
// watcher by watchPoll at most.

// Watch returns an iterator that yields the committed state of the entity with the given key, and then the latest
// state after each change. It yields nil if no state is stored. A slow reader skips intermediate states. Watch
// does not keep the entity running, and continues across moves and node failures.
//
// The iteration continues until the caller stops it or an error is yielded. That happens when ctx is done, when a
// state cannot be decoded, or when the database has been unavailable for ten seconds.
//
// States are read as by [Kind.Peek], and the caller owns each of them.
func (k *Kind[S]) Watch(ctx context.Context, key string) iter.Seq2[S, error] {
	return func(yield func(S, error) bool) {
		err := k.watch(ctx, key, func(r reader, v *stateVersion) (bool, error) {
			decoded, err := v.decode(ctx, r)
			state, _ := decoded.value.(S)
			return err == nil && yield(state, nil), err
		})
		if err != nil {
			var none S
			yield(none, err)
		}
	}
}

// watch calls yield with each version of a key's state, until that returns false or an error.
func (k *entityKind) watch(ctx context.Context, key string, yield func(reader, *stateVersion) (bool, error)) error {
	r, err := k.reader(ctx)
	if err == nil {
		err = checkKey(k.d.name, key)
	}
	if err == nil {
		ended := r.subscriptions().watch(ctx, r, watchedID{d: k.d, key: key}, &stateSource{r: r, key: key}, func(v *version) (more bool) {
			more, err = yield(r, v.state)
			return more && err == nil
		})
		err = cmp.Or(ended, err)
	}
	if err != nil {
		return fmt.Errorf("place: watch %s: %w", k.entityName(key), err)
	}
	return nil
}

const (
	// watchTimeout is how long reads may fail before the watchers get the error.
	watchTimeout = 10 * time.Second
	watchRetry   = 100 * time.Millisecond

	// Two reads are apart by perWatcher for each watcher, within these bounds, so that waking the watchers of a hot key
	// leaves most of the CPU to its writers.
	perWatcher     = 11 * time.Microsecond
	minWatchPause  = 2 * time.Millisecond
	maxWatchPause  = 35 * time.Millisecond
	lastListenWait = time.Second

	// simulatedTimeout limits a query in a simulation that skips idle time.
	simulatedTimeout = 365 * 24 * time.Hour

	// wakeBatch is how many watchers are woken at a time, so that other goroutines do not queue behind all of them.
	wakeBatch = 32
)

type watchedID struct {
	d   *declaration
	key string
	log string // "" for the state
}

// subscriptions are those of one node.
type subscriptions struct {
	life context.Context // of the node's Placer or client; it knows the node

	mu   sync.Mutex
	keys map[watchedID]*subscription
}

// subscription is owned by its watchers: the last one stops its goroutines.
type subscription struct {
	watchedID
	r      reader
	source source // only run uses it
	cancel context.CancelFunc
	work   sync.WaitGroup
	joined chan struct{} // asks for a read; has room for one

	current atomic.Pointer[version]
	joins   atomic.Uint64 // watchers that have ever joined

	// Guarded by subscriptions.mu.
	watchers []*watcher
	reads    uint64 // that have begun
}

// source is what a subscription reads.
type source interface {
	// read returns nil if nothing has changed since the last call. more asks for another call.
	read(ctx context.Context) (_ *version, more bool, _ error)
	// extend is read for log entries that are known already. It reports false if a read is needed.
	extend(appended []store.LogEntry, asked time.Time) (_ *version, ok bool)
	// close is called after the last read.
	close()
}

// stateSource is the source of a subscription to a state.
type stateSource struct {
	r    reader
	key  string
	last *storedState // nil before the first read
}

func (s *stateSource) read(ctx context.Context) (_ *version, more bool, _ error) {
	stored, err := persist(ctx, func(ctx context.Context) (storedState, error) { return s.r.peek(ctx, s.key) })
	last := s.last
	if err != nil || last != nil && last.Exists == stored.Exists && last.Version == stored.Version && bytes.Equal(last.Data, stored.Data) {
		return nil, false, err
	}
	s.last = &stored
	return &version{state: &stateVersion{stored, sync.OnceValue(stored.digest)}}, false, nil
}

// stateVersion is a stored state that watchers share. Each decodes a value of its own.
type stateVersion struct {
	stored storedState
	digest func() string
}

// decode returns a nil value if nothing is stored.
func (v *stateVersion) decode(ctx context.Context, r reader) (decodedState, error) {
	if !v.stored.Exists {
		return decodedState{}, nil
	}
	return r.decode(ctx, v.stored)
}

func (s *stateSource) extend([]store.LogEntry, time.Time) (*version, bool) { return nil, false }

func (s *stateSource) close() {}

// version is a published state, or the error that ends the subscription.
type version struct {
	state  *stateVersion // nil for a log
	window *logs.Window  // nil for a state
	err    error
}

// watcher waits on one channel of its own, and takes no lock. That keeps waking thousands of them cheap.
type watcher struct {
	wake     chan struct{} // has room for one
	canceled atomic.Bool
	after    uint64 // the reads that had begun when it joined; it gets the result of a later one
	index    int    // in subscription.watchers
}

func (w *watcher) signal() {
	pace.Poke(w.wake)
}

// watch calls yield until that returns false, or until there is an error. Only the source of the first watcher is used.
func (all *subscriptions) watch(ctx context.Context, r reader, id watchedID, from source, yield func(*version) bool) error {
	s, w := all.join(r, id, from)
	defer all.leave(s, w)
	counts := live.Of(banyan.NodeOf(all.life))
	count := &counts.Watchers
	if id.log != "" {
		count = &counts.Followers
	}
	count.Add(1)
	defer count.Add(-1)
	ctx, cancel := context.WithCancel(ctx) // that of a process is valid only on its own goroutine
	defer cancel()
	defer context.AfterFunc(ctx, func() { w.canceled.Store(true); w.signal() })()
	for last := (*version)(nil); ; {
		<-w.wake
		if w.canceled.Load() {
			return context.Cause(ctx)
		}
		if v := s.current.Load(); v != last {
			last = v
			if v.err != nil || !yield(v) {
				return v.err
			}
		}
	}
}

func (all *subscriptions) join(r reader, id watchedID, from source) (*subscription, *watcher) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.keys[id]
	if s == nil {
		ctx, cancel := context.WithCancel(all.life)
		s = &subscription{watchedID: id, r: r, source: from, cancel: cancel, joined: make(chan struct{}, 1)}
		if all.keys == nil {
			all.keys = map[watchedID]*subscription{}
		}
		all.keys[id] = s
		changed := make(chan notification)
		s.work.Go(func() { s.listen(ctx, changed) })
		s.work.Go(func() { all.fail(s, all.run(ctx, s, changed)) })
	}
	// The published version may be older than a write that the caller has seen acknowledged. So a new watcher does not
	// get it, but asks for a read that begins after it has joined.
	w := &watcher{wake: make(chan struct{}, 1), after: s.reads, index: len(s.watchers)}
	s.watchers = append(s.watchers, w)
	s.joins.Add(1)
	pace.Poke(s.joined)
	return s, w
}

func (all *subscriptions) leave(s *subscription, w *watcher) {
	all.mu.Lock()
	n := len(s.watchers) - 1
	s.watchers[n].index, s.watchers[w.index] = w.index, s.watchers[n]
	s.watchers = slices.Delete(s.watchers, n, n+1)
	last := n == 0
	if last && all.keys[s.watchedID] == s { // after a failure, the key may have a new subscription
		delete(all.keys, s.watchedID)
	}
	all.mu.Unlock()
	if last {
		s.cancel()
		s.work.Wait()
	}
}

// fail ends a subscription. Later watchers begin a new one.
func (all *subscriptions) fail(s *subscription, err error) {
	if all.life.Err() != nil {
		err = fmt.Errorf("the node is stopping: %w", banyan.ErrNotDelivered)
	}
	s.cancel()
	s.current.Store(&version{err: err})
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.keys[s.watchedID] == s {
		delete(all.keys, s.watchedID)
	}
	for _, w := range s.watchers {
		w.signal()
	}
}

// notification is what listen passes to run.
type notification struct {
	watchNotice
	asked time.Time // when the query was sent
	joins uint64    // subscription.joins at that time
}

// advance returns the next version, or nil if nothing has changed.
func (all *subscriptions) advance(ctx context.Context, s *subscription, n notification) (*version, error) {
	// A watcher that has joined since the query must not get an entry that was deleted before it joined.
	if n.Complete && n.joins == s.joins.Load() {
		if next, ok := s.source.extend(n.Appended, n.asked); ok {
			return next, nil
		}
	}
	all.mu.Lock()
	s.reads++
	all.mu.Unlock()
	next, more, err := s.source.read(ctx)
	if more {
		pace.Poke(s.joined)
	}
	return next, err
}

// run returns why the subscription ends.
func (all *subscriptions) run(ctx context.Context, s *subscription, changed <-chan notification) error {
	defer s.source.close()
	var due []*watcher
	for {
		var n notification
		select {
		case n = <-changed:
		case <-s.joined:
		case <-ctx.Done():
			return ctx.Err()
		}
		began := time.Now()
		before := s.reads // only this goroutine changes it
		next, err := all.advance(ctx, s, n)
		if err != nil {
			return err
		}
		differs := next != nil
		if differs {
			s.current.Store(next)
		}
		due = due[:0]
		all.mu.Lock()
		for _, w := range s.watchers {
			// A watcher that joined just before this read needs its first value, even if nothing has changed. One that
			// joined during the read waits for the next.
			if w.after < s.reads && (differs || w.after == before) {
				due = append(due, w)
			}
		}
		all.mu.Unlock()
		for i, w := range due {
			w.signal()
			if i%wakeBatch == wakeBatch-1 {
				runtime.Gosched()
			}
		}
		backoff.Sleep(ctx, min(max(time.Duration(len(due))*perWatcher, minWatchPause), maxWatchPause)-time.Since(began))
	}
}

// persist retries a read for watchTimeout.
func persist[T any](ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	for {
		stored, err := read(ctx)
		if err == nil || !isUnavailable(err) && ctx.Err() == nil {
			return stored, err
		}
		if !backoff.Sleep(ctx, watchRetry) {
			return stored, fmt.Errorf("the database has been unavailable from this node for %v: %w", watchTimeout, err)
		}
	}
}

// listen sends on changed whenever the key may have changed. While no node answers for it, that is once a second.
func (s *subscription) listen(ctx context.Context, changed chan<- notification) {
	var node banyan.Atom
	m := watchQuery{Kind: s.d.name, Key: s.key, Log: s.log}
	for failures := 0; ; {
		n := notification{asked: time.Now(), joins: s.joins.Load()}
		var err error
		if node == "" {
			node, err = s.r.holder(ctx, s.key)
		}
		if err == nil {
			n.watchNotice, err = awaitChange(ctx, node, m)
		}
		if err == nil {
			m.Seen = n.Stamp
			failures = 0
		} else {
			// The shard may have moved. No stamp is 0, so its holder answers the next query immediately.
			node, m.Seen, failures = "", 0, failures+1
			backoff.Sleep(ctx, backoff.Nth(failures-1, minWatchPause, lastListenWait))
		}
		select {
		case changed <- n:
		case <-ctx.Done():
			return
		}
	}
}

// awaitChange sends a query, and times out on the clock that measures watchPoll for the node that answers.
func awaitChange(ctx context.Context, node banyan.Atom, m watchQuery) (watchNotice, error) {
	timeout := watchPoll + patience
	if clock := doze.Of(banyan.NodeOf(ctx)); clock != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer clock.AfterFunc(timeout, cancel).Stop()
		timeout = simulatedTimeout
	}
	return banyan.Call(ctx, At(node).at, m, banyan.Timeout(timeout))
}
