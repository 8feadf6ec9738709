// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { banyan.RegisterCall[watchQuery]("") } // it may get fields

const (
	// watchPoll is how long a watchQuery waits for a change.
	watchPoll = 10 * time.Second
	// maxPolls limits the queries that wait for one key. Each node has one, and a few that it has given up.
	maxPolls = 10_000
	// maxNoticeBytes limits the log entries in a watchNotice. Larger ones are read within the memory budget.
	maxNoticeBytes = 16 << 10
)

// watchQuery is answered with the stamp of a key as soon as that differs from Seen, or after watchPoll. It fails with
// ErrNowhere unless the node has the key's shard.
type watchQuery struct {
	Kind, Key string
	Seen      uint64
	Log       string `etf:",omitempty"` // asks for the new entries of this log
}

// watchNotice answers a watchQuery.
type watchNotice struct {
	Stamp uint64
	// Complete says that the log of the query has changed only by Appended since the stamp Seen.
	Complete bool
	Appended []store.LogEntry
}

// MarshalTerm encodes a notice that is not complete as its stamp, which is what the previous release sends and expects.
func (n watchNotice) MarshalTerm() (any, error) {
	if !n.Complete {
		return n.Stamp, nil
	}
	return etf.Tuple{n.Stamp, n.Appended}, nil
}

func (n *watchNotice) UnmarshalTerm(term, env any) error {
	pair, _ := term.(etf.Tuple)
	if len(pair) != 2 {
		return etf.FromTerm(term, &n.Stamp, env)
	}
	n.Complete = true
	return errors.Join(etf.FromTerm(pair[0], &n.Stamp, env), etf.FromTerm(pair[1], &n.Appended, env))
}

func (m watchQuery) Call(s *remoteServer, self *banyan.Self) (watchNotice, error) {
	k := s.p.kindNamed(m.Kind)
	if k == nil {
		return watchNotice{}, s.p.unknownKind(m.Kind)
	}
	l := s.p.kinds[k]
	w, ok := l.watched.Load(l.shardOf(m.Key).now().part)
	if !ok {
		return watchNotice{}, ErrNowhere
	}
	return w.(*watchedKeys).await(m, self, s.p)
}

// endWatchPolls is called when a drain has moved all shards that it can. The others stay until the node stops, and the
// drain would wait for their queries, each of which is followed by another. So they are answered, and the next ones
// fail until the drain is taken back.
func (p *Placer) endWatchPolls() {
	p.drained.Store(true)
	for _, l := range p.kinds {
		for _, w := range l.watched.Range {
			w.(*watchedKeys).answerAll()
		}
	}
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
	stamp   uint64         // begins at random, and rises with each change
	writer  *store.Entry   // of the process that has made the last change by a successful commit, or nil
	waiting []waitingQuery // all have seen stamp
	asked   bool           // since the timer was set
	timer   *doze.Timer
}

type waitingQuery struct {
	log   string
	reply banyan.Later[watchNotice]
}

func (w *watchedKeys) await(m watchQuery, self *banyan.Self, p *Placer) (watchNotice, error) {
	w.used.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || p.drained.Load() && p.node.Draining(p.node.Name()) {
		return watchNotice{}, ErrNowhere
	}
	k := w.keys[m.Key]
	if k == nil {
		// The stamp must differ from one that the caller has from an earlier holder, and from the 0 of a first query.
		k = &watchedKey{stamp: rand.Uint64()>>1 + 1}
		k.timer = doze.Of(self.Node()).AfterFunc(watchPoll, func() { w.expire(m.Key, k) })
		if w.keys == nil {
			w.keys = map[string]*watchedKey{}
		}
		w.keys[m.Key] = k
	}
	k.asked = true
	if len(k.waiting) >= maxPolls {
		return watchNotice{}, banyan.ErrMailboxFull
	}
	if k.stamp == m.Seen {
		k.waiting = append(k.waiting, waitingQuery{m.Log, banyan.Defer[watchNotice](self)})
	}
	return watchNotice{Stamp: k.stamp}, nil
}

// changed is called after each save, also one that has failed and may have taken effect. If a process has committed,
// writer is its handle of the key and entries are those of the commit. The calls for one writer must be in commit
// order.
//
// It returns a function that answers the waiting queries. Call that without any lock.
func (w *watchedKeys) changed(key string, writer *store.Entry, entries []store.LogEntry) (answer func()) {
	if w == nil || !w.used.Load() {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	k := w.keys[key]
	if k == nil {
		return func() {}
	}
	// Only between two commits of one process is it certain that nothing else has changed the log. Otherwise a restore
	// may have, or a save that took effect after it had failed.
	complete := writer != nil && k.writer == writer && fitsNotice(entries)
	k.stamp++
	k.writer = writer
	return k.take(complete, entries)
}

// fitsNotice reports whether a commit only appends, and little.
func fitsNotice(entries []store.LogEntry) bool {
	size := 0
	for _, e := range entries {
		if e.Log == "" || e.IsEdit() {
			return false
		}
		size += e.Size()
	}
	return size <= maxNoticeBytes
}

// take returns a function that answers the waiting queries. Call that without the lock.
func (k *watchedKey) take(complete bool, entries []store.LogEntry) func() {
	waiting, stamp := k.waiting, k.stamp
	k.waiting = nil
	return func() {
		for _, q := range waiting {
			notice := watchNotice{Stamp: stamp, Complete: complete && q.log != ""}
			for _, e := range entries {
				if notice.Complete && e.Log == q.log {
					notice.Appended = append(notice.Appended, e)
				}
			}
			_ = q.reply.Reply(notice) // the caller may have given up
		}
	}
}

func (w *watchedKeys) expire(key string, k *watchedKey) {
	w.mu.Lock()
	switch {
	case w.keys[key] != k: // answerAll has forgotten it, and the key may be watched again
	case k.asked:
		k.timer.Reset(watchPoll)
	default:
		k.timer.Stop()
		delete(w.keys, key)
	}
	k.asked = false
	answer := k.take(false, nil)
	w.mu.Unlock()
	answer()
}

// close answers all queries. Their next ones fail, and the watchers look for the shard again.
func (w *watchedKeys) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.answerAll()
}

// answerAll answers the waiting queries, and forgets their keys.
func (w *watchedKeys) answerAll() {
	w.mu.Lock()
	var answers []func()
	for _, k := range w.keys {
		k.timer.Stop()
		answers = append(answers, k.take(false, nil))
	}
	w.keys = nil
	w.mu.Unlock()
	for _, answer := range answers {
		answer()
	}
}
