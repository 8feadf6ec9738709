// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// All watchers of a key on one node share a subscription. It has two goroutines:
//
//   - listen asks the node of the key's shard to answer when the key may have changed: see watch_shard.go. Every answer,
//     and every failure, causes a read.
//   - run reads the committed state from the database, and publishes it if it differs from the last.
//
// So a notification carries no data, and losing one delays a watcher by watchPoll at most.

// Watch yields the committed state of an entity, and then the newest one after each change. It yields nil while nothing
// is stored for the key. A reader that is slower than the changes skips versions. Watching starts no process and keeps
// none awake, and it continues through moves and failures.
//
// The sequence ends only with an error: that of ctx, of a state that cannot be read, or of a database that has been
// unavailable for ten seconds.
//
// States are read as by [Kind.Peek], but all watchers on a node get the same value, so it must not be modified.
func (k *Kind[S]) Watch(ctx context.Context, key string) iter.Seq2[S, error] {
	return func(yield func(S, error) bool) {
		var state S
		r, err := k.reader(ctx)
		if err == nil {
			err = checkKey(k.d.name, key)
		}
		if err == nil {
			err = r.subscriptions().watch(ctx, r, watchedID{k.d, key}, func(v *version) bool {
				state, _ = v.state.(S)
				return yield(state, nil)
			})
		}
		if err != nil {
			var none S
			yield(none, fmt.Errorf("place: watch %s: %w", k.entityName(key), err))
		}
	}
}

const (
	// watchTimeout is how long reads may fail before the watchers get the error.
	watchTimeout = 10 * time.Second
	watchRetry   = 100 * time.Millisecond

	// Two reads are apart by perWatcher for each watcher, within these bounds, so that waking the watchers of a hot key
	// leaves most of the CPU to its writers.
	perWatcher     = 7 * time.Microsecond
	minWatchPause  = 2 * time.Millisecond
	maxWatchPause  = 25 * time.Millisecond
	lastListenWait = time.Second
)

type watchedID struct {
	d   *declaration
	key string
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
	cancel context.CancelFunc
	work   sync.WaitGroup
	joined chan struct{} // has room for one

	// Guarded by subscriptions.mu.
	watchers int
	// fresh is closed when a read that has yet to begin is published. New watchers wait for it.
	fresh   chan struct{}
	current *version
}

// version is a published state, or the error that ends the subscription.
type version struct {
	state any //lint:any of the declaration's type; nil if nothing is stored
	err   error
	next  chan struct{} // closed when there is a later one
}

// watch calls yield until that returns false, or until there is an error.
func (all *subscriptions) watch(ctx context.Context, r reader, id watchedID, yield func(*version) bool) error {
	s, wake := all.join(r, id)
	defer all.leave(s)
	for {
		select {
		case <-wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		all.mu.Lock()
		v := s.current
		all.mu.Unlock()
		if v.err != nil || !yield(v) {
			return v.err
		}
		wake = v.next
	}
}

func (all *subscriptions) join(r reader, id watchedID) (*subscription, <-chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.keys[id]
	if s == nil {
		ctx, cancel := context.WithCancel(all.life)
		s = &subscription{watchedID: id, r: r, cancel: cancel, joined: make(chan struct{}, 1), fresh: make(chan struct{})}
		if all.keys == nil {
			all.keys = map[watchedID]*subscription{}
		}
		all.keys[id] = s
		changed := make(chan struct{})
		s.work.Go(func() { s.listen(ctx, changed) })
		s.work.Go(func() { all.fail(s, all.run(ctx, s, changed)) })
	}
	s.watchers++
	select {
	case s.joined <- struct{}{}:
	default:
	}
	return s, s.fresh
}

func (all *subscriptions) leave(s *subscription) {
	all.mu.Lock()
	s.watchers--
	last := s.watchers == 0
	if last && all.keys[s.watchedID] == s {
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
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.keys[s.watchedID] == s {
		delete(all.keys, s.watchedID)
	}
	s.publish(&version{err: err})
	close(s.fresh)
}

// publish is called with subscriptions.mu held. It returns without waiting for any watcher.
func (s *subscription) publish(v *version) {
	v.next = make(chan struct{})
	old := s.current
	if s.current = v; old != nil {
		close(old.next)
	}
}

// run returns why the subscription ends.
func (all *subscriptions) run(ctx context.Context, s *subscription, changed <-chan struct{}) error {
	var last *storedState
	for {
		select {
		case <-changed:
		case <-s.joined:
		case <-ctx.Done():
			return ctx.Err()
		}
		all.mu.Lock()
		fresh, watchers := s.fresh, s.watchers
		s.fresh = make(chan struct{})
		all.mu.Unlock()
		began := time.Now()
		stored, err := s.read(ctx)
		var decoded decodedState
		differs := last == nil || last.Exists != stored.Exists || last.Version != stored.Version || !bytes.Equal(last.Data, stored.Data)
		if err == nil && differs && stored.Exists {
			decoded, err = s.r.decode(ctx, stored)
		}
		all.mu.Lock()
		if last = &stored; err != nil || differs {
			s.publish(&version{state: decoded.value, err: err})
		}
		all.mu.Unlock()
		if close(fresh); err != nil {
			return err
		}
		pause := min(max(time.Duration(watchers)*perWatcher, minWatchPause), maxWatchPause)
		sleep(ctx, pause-time.Since(began))
	}
}

// read retries for watchTimeout.
func (s *subscription) read(ctx context.Context) (storedState, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	for {
		stored, err := s.r.peek(ctx, s.key)
		if err == nil || !isUnavailable(err) || !sleep(ctx, watchRetry) {
			return stored, err
		}
	}
}

// listen sends on changed whenever the key may have changed. While no node answers for it, that is once a second.
func (s *subscription) listen(ctx context.Context, changed chan<- struct{}) {
	var node banyan.Atom
	m := watchQuery{Kind: s.d.name, Key: s.key}
	for failures := 0; ; {
		var err error
		if node == "" {
			node, err = s.r.holder(ctx, s.key)
		}
		if err == nil {
			m.Seen, err = banyan.Call(ctx, At(node).at, m, banyan.Timeout(watchPoll+patience))
		}
		if err == nil {
			failures = 0
		} else {
			node, m.Seen, failures = "", 0, failures+1
			sleep(ctx, backoff(failures, minWatchPause, lastListenWait))
		}
		select {
		case changed <- struct{}{}:
		case <-ctx.Done():
			return
		}
	}
}
