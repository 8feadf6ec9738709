// SPDX-License-Identifier: Apache-2.0

package raftlog

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/db/internal/disk"
)

// Store holds the logs of a node's replicas.
type Store struct {
	syncs atomic.Uint64
	disk.Life
	db      *pebble.DB
	guard   *disk.Guard
	durable *pebble.WriteOptions // how what must be durable is written
	id      uint64
	boot    uint64
	run     uint64

	member atomic.Pointer[membership]
}

// membership is which node of which cluster of databases the store is.
type membership struct{ cluster, node uint64 }

// Open opens or creates a store. A new one gets its id, never 0 and never used before, from newID, and so does each run of
// it. Each opening counts, and the count is durable before Open returns.
func Open(o disk.Options, newID func() uint64) (_ *Store, err error) {
	defer disk.Recover(&err)
	db, guard, err := disk.Open(o, func(p *pebble.Options) {
		p.DisableTableStats, p.DisableWAL = o.Manual, o.Volatile // the statistics show which tables hold nothing but what was cut
	})
	if err != nil {
		return nil, err
	}
	s := &Store{Life: disk.LifeOf(db, guard), db: db, guard: guard, durable: pebble.Sync}
	if o.Volatile {
		s.durable = pebble.NoSync
	}
	b, err := s.get(storeKey)
	if err == nil && b != nil {
		err = parse(b, "the store's name", &s.id, &s.boot)
	} else if err == nil {
		s.id = newID()
	}
	var m membership
	if b, err2 := s.get(memberKey); err2 == nil && b != nil {
		err = errors.Join(err, parse(b, "the store's cluster", &m.cluster, &m.node))
	} else {
		err = errors.Join(err, err2)
	}
	s.member.Store(&m)
	s.boot++
	s.run = newID()
	if err == nil {
		err = s.set(storeKey, numbers(s.id, s.boot))
	}
	if err != nil {
		return nil, errors.Join(err, s.Discard())
	}
	return s, nil
}

// ID is the store's identity, drawn when it was created.
func (s *Store) ID() uint64 { return s.id }

// Volatile reports whether the store is one that need not outlive the process, so that writing to it takes no time.
func (s *Store) Volatile() bool { return s.durable == pebble.NoSync }

// Run names this opening of the store for all time. Boot does not: it comes again when the folder is put back from a copy.
func (s *Store) Run() uint64 { return s.run }

// Boot is how often the store was opened, this time included.
func (s *Store) Boot() uint64 { return s.boot }

// Member says which cluster of databases the store belongs to, and which of its nodes lives here; zeros: none yet.
func (s *Store) Member() (cluster, node uint64) {
	m := s.member.Load()
	return m.cluster, m.node
}

// SetMember makes the store belong to a cluster for good, durably. One goroutine may call it; any may call Member meanwhile.
func (s *Store) SetMember(cluster, node uint64) (err error) {
	defer disk.Recover(&err)
	if m := s.member.Load(); m.cluster != 0 && (m.cluster != cluster || m.node != node) {
		return fmt.Errorf("raft log: the store is node %d of cluster %016x, and cannot be node %d of %016x", m.node, m.cluster, node, cluster)
	}
	if err := s.set(memberKey, numbers(cluster, node)); err != nil {
		return err
	}
	s.member.Store(&membership{cluster, node})
	return nil
}

// set writes a key durably.
func (s *Store) set(key, value []byte) error {
	if err := s.guard.Err(); err != nil {
		return err
	}
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	if err := s.db.Set(key, value, s.durable); err != nil {
		return s.guard.Fail("write", err)
	}
	return s.guard.Err() // pebble does not learn that its WAL has failed
}

// get returns nil for a key that is not there.
func (s *Store) get(key []byte) ([]byte, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Leave()
	b, err := disk.Get(s.db, key)
	return b, s.unreadable(err)
}

// unreadable kills the store: of a log that cannot be read nobody knows what it holds, and raft cannot go on without it.
func (s *Store) unreadable(err error) error {
	if err == nil {
		return nil
	}
	return s.guard.Fail("read", err)
}

// Groups lists the groups that the store knows, those included whose replica was destroyed.
func (s *Store) Groups() ([]uint64, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Leave()
	groups, err := disk.Groups(s.db)
	return groups, s.unreadable(err)
}
