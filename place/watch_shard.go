// SPDX-License-Identifier: Apache-2.0

package place

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

func init() { banyan.RegisterCall[watchQuery]("") } // it may get fields

const (
	// watchPoll is how long a watchQuery waits for a change.
	watchPoll = 10 * time.Second
	// maxPolls limits the queries that wait for one key. Each node has one, and a few that it has given up.
	maxPolls = 10_000
)

// watchQuery is answered with the stamp of a key as soon as that differs from Seen, or after watchPoll. It fails with
// ErrNowhere unless the node has the key's shard.
type watchQuery struct {
	Kind, Key string
	Seen      uint64
}

func (m watchQuery) Call(s *remoteServer, self *banyan.Self) (uint64, error) {
	k := s.p.kindNamed(m.Kind)
	if k == nil {
		return 0, s.p.unknownKind(m.Kind)
	}
	l := s.p.kinds[k]
	w, ok := l.watched.Load(l.shardOf(m.Key).now().part)
	if !ok {
		return 0, ErrNowhere
	}
	return w.(*watchedKeys).await(m, self)
}

// watchedKeys has the keys of a shard that were asked for lately. Entities report their commits to it directly, so
// the shard's process is not involved.
type watchedKeys struct {
	used atomic.Bool // keys has had an element; until then a commit takes no lock

	mu     sync.Mutex
	keys   map[string]*watchedKey
	closed bool // the shard has stopped
}

type watchedKey struct {
	stamp   uint64 // begins at random, and rises with each change
	waiting []banyan.Later[uint64]
	asked   bool // since the timer was set
	timer   *time.Timer
}

func (w *watchedKeys) await(m watchQuery, self *banyan.Self) (uint64, error) {
	w.used.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return 0, ErrNowhere
	}
	k := w.keys[m.Key]
	if k == nil {
		// The stamp must differ from one that the caller has from an earlier holder, and from the 0 of a first query.
		k = &watchedKey{stamp: rand.Uint64()>>1 + 1}
		k.timer = time.AfterFunc(watchPoll, func() { w.expire(m.Key, k) })
		if w.keys == nil {
			w.keys = map[string]*watchedKey{}
		}
		w.keys[m.Key] = k
	}
	k.asked = true
	if len(k.waiting) >= maxPolls {
		return 0, banyan.ErrMailboxFull
	}
	if k.stamp == m.Seen {
		k.waiting = append(k.waiting, banyan.Defer[uint64](self))
	}
	return k.stamp, nil
}

// changed is called after each save, also one that has failed and may have taken effect.
func (w *watchedKeys) changed(key string) {
	if w == nil || !w.used.Load() {
		return
	}
	w.mu.Lock()
	answer := func() {}
	if k := w.keys[key]; k != nil {
		k.stamp++
		answer = k.take()
	}
	w.mu.Unlock()
	answer()
}

// take returns a function that answers the waiting queries. Call that without the lock.
func (k *watchedKey) take() func() {
	waiting, stamp := k.waiting, k.stamp
	k.waiting = nil
	return func() {
		for _, l := range waiting {
			_ = l.Reply(stamp) // the caller may have given up
		}
	}
}

func (w *watchedKeys) expire(key string, k *watchedKey) {
	w.mu.Lock()
	if k.asked && !w.closed {
		k.timer.Reset(watchPoll)
	} else {
		delete(w.keys, key)
	}
	k.asked = false
	answer := k.take()
	w.mu.Unlock()
	answer()
}

// close answers all queries. Their next ones fail, and the watchers look for the shard again.
func (w *watchedKeys) close() {
	w.mu.Lock()
	var answers []func()
	for _, k := range w.keys {
		k.timer.Stop()
		answers = append(answers, k.take())
	}
	w.keys, w.closed = nil, true
	w.mu.Unlock()
	for _, answer := range answers {
		answer()
	}
}
