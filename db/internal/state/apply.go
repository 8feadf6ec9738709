// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/db/internal/disk"
)

// Entries carries out entries of one group, one after the other, and makes one batch of them: the state moves on by all of them at once. It belongs to
// the goroutine that applies, and ends with Commit or Close.
type Entries struct {
	s      *Store
	group  uint64
	hot    *hot
	b      *pebble.Batch
	read   int    // bytes of the batch that hot has seen
	first  uint64 // the index of the first entry
	at     Applied
	some   bool // an entry had data
	closed bool
}

// Entries begins with what comes next of a group.
func (s *Store) Entries(group uint64) (*Entries, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	h, err := s.hotOf(group)
	if err != nil {
		s.Leave()
		return nil, err
	}
	return &Entries{s: s, group: group, hot: h, b: s.db.NewIndexedBatch()}, nil
}

// Apply carries out one entry: what the machine makes of data, if there is any, and the new configuration, if there is one.
func (e *Entries) Apply(at Applied, data []byte, conf *Conf) (result any, err error) {
	if len(data) > 0 {
		if result, err = e.s.machine.Apply(e.group, at.Index, data, ahead{e.b, e.hot, e.b.Count()}, e.b); err != nil {
			return nil, e.s.guard.Fail("apply", err)
		}
		if err := e.follow(); err != nil {
			return nil, e.s.guard.Fail("apply", err)
		}
		e.some = true
	}
	e.first, e.at = cmp.Or(e.first, at.Index), at
	if conf == nil {
		return result, nil
	}
	return result, e.b.Set(disk.GroupKey(e.group, 'c'), conf.Encode(), nil)
}

// follow lets the mirror have what the last entry has written.
func (e *Entries) follow() error {
	if e.hot == nil {
		return nil
	}
	all := e.b.Reader()
	err := e.hot.follow(all[e.read:])
	e.read = len(all)
	return err
}

// Commit writes what the entries have made, and the applied index of the last of them, in one batch.
func (e *Entries) Commit() error {
	defer e.Close()
	if err := e.s.mark(e.b, e.group, e.at); err != nil {
		return err
	}
	e.s.trackers.record(e.group, e.first, e.at.Index, e.b)
	writes := e.b.Reader() // the commit may empty the batch: see disk.Commit
	e.s.cache.Changing(e.group, e.at.Index, writes)
	if err := e.s.commit(e.b); err != nil {
		return err
	}
	e.s.reachedOf(e.group).Store(e.at.Index)
	if e.s.watcher != nil && e.some {
		e.s.watcher.Applied(e.group, writes)
	}
	return nil
}

// Close gives up what is not committed. The store cannot be used any more then, since an entry has failed.
func (e *Entries) Close() {
	if !e.closed {
		e.closed = true
		_ = e.b.Close() // it fails when it is closed twice
		e.s.Leave()
	}
}

// SetConf replaces a group's configuration, durably. Nothing of the group may be applied meanwhile.
func (s *Store) SetConf(group uint64, conf Conf) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	b := s.db.NewBatch()
	defer b.Close()
	if err := b.Set(disk.GroupKey(group, 'c'), conf.Encode(), nil); err != nil {
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	return s.Flush()
}

func (s *Store) mark(b *pebble.Batch, group uint64, at Applied) error {
	var v [16]byte
	binary.BigEndian.PutUint64(v[:], at.Index)
	binary.BigEndian.PutUint64(v[8:], at.Term)
	return b.Set(disk.GroupKey(group, 'a'), v[:], nil)
}
