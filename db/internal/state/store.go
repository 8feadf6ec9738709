// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/banyan-go/banyan/db/internal/disk"
)

// ErrForeign is returned by Open for a state that belongs to another log store: one of the two was lost or exchanged.
var ErrForeign = errors.New("the state store belongs to another log store")

// Span is a range of keys, From included, To not.
type Span struct{ From, To []byte }

// Machine is what groups replicate. Its methods must depend on nothing but their arguments: no clock, no order of a map, no
// random number, no setting of this node.
type Machine interface {
	// Apply carries out one entry of a group. It reads r, which has everything up to the entry before, and writes to w, which may have what
	// entries before have written: r may have what it has written itself, or not, so it must not look for that. It writes by Set, Delete and DeleteRange only. The
	// result goes to whoever proposed the entry, if it was on this node. An error means damage: the store is dropped.
	Apply(group, index uint64, data []byte, r pebble.Reader, w *pebble.Batch) (result any, err error)
	// Spans lists, in order, where a group's keys are.
	Spans(group uint64) []Span
}

// Replacer is what a Machine may be besides: it is told when a group's state has been replaced by a snapshot.
type Replacer interface{ Replaced(group uint64) }

// Store holds the state of a node's replicas. What was not flushed is gone when it is closed.
type Store struct {
	disk.Life
	db      *pebble.DB
	guard   *disk.Guard // the file system, too
	machine Machine
	dir     string
	options sstable.WriterOptions
	manual  bool
	imports imports
	watcher Watcher // or nil
	cache   Cache

	successor atomic.Pointer[Store] // see Retire

	reached sync.Map // group to *atomic.Uint64; see Reached

	trackers  trackers
	reclaimer reclaimer

	hotMu sync.Mutex
	hots  map[uint64]*hot // by group; see Warmer
}

// Applied is how far a group has come.
type Applied struct{ Index, Term uint64 }

var ownerKey = []byte{0x00}

// Open opens or creates the state that belongs to a log store.
func Open(o disk.Options, owner uint64, m Machine) (_ *Store, err error) {
	var opts *pebble.Options
	db, guard, err := disk.Open(o, func(p *pebble.Options) {
		opts = p
		p.DisableWAL = true
		p.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // for keys that do not exist; lower levels inherit it
		p.DisableTableStats = o.Manual
		p.Experimental.DisableIngestAsFlushable = func() bool { return true }
	})
	if err != nil {
		return nil, err
	}
	s := &Store{Life: disk.LifeOf(db, guard), db: db, guard: guard, machine: m, dir: o.Dir, options: opts.MakeWriterOptions(0, db.TableFormat()), manual: o.Manual,
		hots: map[uint64]*hot{}, cache: noCache{}}
	if err = errors.Join(s.own(owner), s.sweep()); err != nil {
		return nil, errors.Join(err, s.Discard())
	}
	return s, nil
}

// own compares the owner with the one that is stored.
func (s *Store) own(owner uint64) error {
	b, err := disk.Get(s.db, ownerKey)
	if err != nil {
		return err
	}
	if b == nil {
		if err := s.db.Set(ownerKey, binary.BigEndian.AppendUint64(nil, owner), pebble.NoSync); err != nil {
			return err
		}
		return s.Flush()
	}
	if len(b) != 8 || binary.BigEndian.Uint64(b) != owner {
		return disk.Damaged(fmt.Errorf("%w (%x, want %016x)", ErrForeign, b, owner))
	}
	return nil
}

// sweep removes what imports left behind that a crash broke off.
func (s *Store) sweep() error {
	names, err := s.guard.List(s.dir)
	for _, n := range names {
		if strings.HasPrefix(n, importPrefix) {
			err = errors.Join(err, s.guard.Remove(s.guard.PathJoin(s.dir, n)))
		}
	}
	return err
}

// Load tells how far a group has come, and its configuration; zeros if it is not here.
func (s *Store) Load(group uint64) (Applied, Conf, error) {
	if err := s.Enter(); err != nil {
		return Applied{}, Conf{}, err
	}
	defer s.Leave()
	return s.load(s.db, group)
}

func (s *Store) load(r pebble.Reader, group uint64) (a Applied, c Conf, err error) {
	b, err := disk.Get(r, disk.GroupKey(group, 'a'))
	if err != nil || b == nil {
		return a, c, err
	}
	if len(b) != 16 {
		return a, c, s.guard.Fail("read", fmt.Errorf("the applied index of group %d has %d bytes", group, len(b)))
	}
	a = Applied{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	if b, err = disk.Get(r, disk.GroupKey(group, 'c')); err == nil {
		c, err = decodeConf(b)
	}
	if err != nil {
		err = s.guard.Fail("read", err)
	}
	return a, c, err
}

// At tells how far a group has come in a view.
func (s *Store) At(view *pebble.Snapshot, group uint64) (uint64, error) {
	b, err := disk.Get(view, disk.GroupKey(group, 'a'))
	if err != nil || len(b) != 16 {
		return 0, errors.Join(err, fmt.Errorf("state: group %d has none here", group))
	}
	return binary.BigEndian.Uint64(b), nil
}

// Reached returns an index that Reader has of a group, without a read. It is 0 until the group applies an entry, and
// from before its state is removed.
func (s *Store) Reached(group uint64) uint64 { return s.reachedOf(group).Load() }

func (s *Store) reachedOf(group uint64) *atomic.Uint64 {
	v, ok := s.reached.Load(group)
	if !ok {
		v, _ = s.reached.LoadOrStore(group, new(atomic.Uint64))
	}
	return v.(*atomic.Uint64)
}

// Groups lists the groups that have state here.
func (s *Store) Groups() ([]uint64, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Leave()
	return disk.Groups(s.db)
}

// Flush makes everything that has been applied durable.
func (s *Store) Flush() error {
	if err := s.guard.Err(); err != nil {
		return err
	}
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	done, err := s.db.AsyncFlush()
	if err != nil {
		return s.guard.Fail("flush", err)
	}
	if err := s.guard.Wait(done); err != nil {
		return err
	}
	return s.settle()
}

// crowd is how many sorted tables may lie above each other in a simulation before they are merged.
const crowd = 16

// settle does in simulations, where it is sure when, what pebble else does in the background: it merges tables when there are many, and removes the
// files that are no longer needed.
func (s *Store) settle() error {
	if !s.manual {
		return nil
	}
	if s.db.Metrics().Levels[0].Sublevels >= crowd {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go func() {
			select {
			case <-s.Dead(): // the compaction may never start
				cancel()
			case <-ctx.Done():
			}
		}()
		failed := s.db.Compact(ctx, []byte{0}, []byte{0xff}, false)
		if err := s.Err(); err != nil {
			return err
		}
		if failed != nil {
			return s.guard.Fail("merge", failed)
		}
	}
	s.db.TestOnlyWaitForCleaning()
	return nil
}

// Remove deletes a group's state, durably: or a crash would bring it back under the feet of the group's next replica here.
func (s *Store) Remove(group uint64) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	defer s.cache.Replacing(group)()
	s.reachedOf(group).Store(0)
	spans, err := s.spans(group, math.MaxUint8)
	if err != nil {
		return err
	}
	b := s.db.NewBatch()
	defer b.Close()
	for _, sp := range spans {
		if err := b.DeleteRange(sp.From, sp.To, nil); err != nil {
			return err
		}
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.replaced(group)
	return s.Flush()
}

// spans are all keys that a group has here, the store's own first. Without state it has those of the given level.
func (s *Store) spans(group uint64, level uint8) ([]Span, error) {
	stored, err := disk.Get(s.db, disk.GroupKey(group, 'c'))
	if len(stored) >= 8 {
		var conf Conf
		conf.SetHead(stored)
		level = min(level, conf.Level)
	}
	own := Span{disk.GroupKey(group, 0), disk.GroupKey(group, 0xff)}
	return append([]Span{own}, s.machineSpans(group, level)...), err
}

func (s *Store) commit(b *pebble.Batch) (err error) {
	defer disk.Recover(&err)
	first, err := disk.Commit(b)
	if err != nil {
		return s.guard.Fail("apply", err)
	}
	s.reclaimer.written.Store(uint64(first))
	if s.manual && b.Empty() { // a large batch starts a flush, which must not overlap the next step of a simulation
		for s.db.Metrics().Flush.NumInProgress > 0 && s.Err() == nil {
			runtime.Gosched()
		}
		s.db.TestOnlyWaitForCleaning()
	}
	return s.guard.Err()
}
