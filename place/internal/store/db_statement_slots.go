// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
)

const (
	// maxStatementCommits bounds the commits with statements of a node, so that those which wait for a lock leave
	// connections for the others.
	maxStatementCommits = 4
	// maxBlockedCommits of them may have a blocked statement, so that a locked table leaves slots for other tables.
	maxBlockedCommits = 2
	// blockedWait is how long such a commit waits for a slot. It then fails as the last one did.
	blockedWait = time.Second
	// blockedTime is for how long a statement counts as blocked, unless it succeeds.
	blockedTime          = time.Minute
	maxBlockedStatements = 1000
)

// statementSlots admits the commits that have statements.
type statementSlots struct {
	all, forBlocked chan struct{}

	mu      sync.Mutex
	blocked map[blockedKey]blockage
}

// blockedKey is a statement with all arguments if its table is locked. A locked row must not affect the others.
type blockedKey struct {
	sql       string
	arguments uint64 // their hash, or 0 for all
}

var argumentSeed = maphash.MakeSeed()

// keysOf returns the key of a statement for a locked table, and for any other wait.
func keysOf(s external.Statement) (ofTable, exact blockedKey) {
	var hash maphash.Hash
	hash.SetSeed(argumentSeed)
	for _, p := range s.Params {
		maphash.WriteComparable(&hash, len(p.Value))
		_, _ = hash.Write(p.Value) // it cannot fail
	}
	return blockedKey{sql: s.SQL}, blockedKey{s.SQL, hash.Sum64() | 1}
}

// blockage is the last time that a statement has waited until a timeout.
type blockage struct {
	at  time.Time
	err *RejectedError
}

func newStatementSlots() *statementSlots {
	return &statementSlots{
		all:        make(chan struct{}, maxStatementCommits),
		forBlocked: make(chan struct{}, maxBlockedCommits),
		blocked:    map[blockedKey]blockage{},
	}
}

// enter waits for a slot.
func (s *statementSlots) enter(life context.Context, list []external.Statement, deadline time.Time) (leave func(), _ error) {
	if s.blockageOf(list) == nil {
		if err := s.take(life, deadline); err != nil {
			return nil, err
		}
		if s.blockageOf(list) == nil { // one that it has waited behind may have found the lock
			return func() { <-s.all }, nil
		}
		<-s.all
	}
	select {
	case s.forBlocked <- struct{}{}:
	case <-life.Done():
		return nil, db.ErrClosed
	case <-time.After(blockedWait):
		if err := s.blockageOf(list); err != nil {
			return nil, err
		}
		return s.enter(life, list, deadline)
	}
	if err := s.take(life, deadline); err != nil {
		<-s.forBlocked
		return nil, err
	}
	return func() {
		<-s.all
		<-s.forBlocked
	}, nil
}

func (s *statementSlots) take(life context.Context, deadline time.Time) error {
	select {
	case s.all <- struct{}{}:
		return nil
	case <-life.Done():
		return db.ErrClosed
	case <-time.After(time.Until(deadline)):
		return fmt.Errorf("the SQL statements of other turns have not finished: %w", context.DeadlineExceeded)
	}
}

// blockageOf returns the last error of the first statement that is blocked, or nil.
func (s *statementSlots) blockageOf(list []external.Statement) *RejectedError {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.blocked) == 0 {
		return nil
	}
	for _, statement := range list {
		ofTable, exact := keysOf(statement)
		for _, key := range []blockedKey{ofTable, exact} {
			if b, found := s.blocked[key]; found && time.Since(b.at) < blockedTime {
				return b.err
			}
		}
	}
	return nil
}

// waited marks a statement as blocked.
func (s *statementSlots) waited(statement external.Statement, tableLocked bool, err *RejectedError) {
	ofTable, key := keysOf(statement)
	if tableLocked {
		key = ofTable
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.blocked, func(_ blockedKey, b blockage) bool { return time.Since(b.at) >= blockedTime })
	if len(s.blocked) < maxBlockedStatements {
		s.blocked[key] = blockage{time.Now(), err}
	}
}

func (s *statementSlots) succeeded(list []external.Statement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.blocked) == 0 {
		return
	}
	for _, statement := range list {
		ofTable, exact := keysOf(statement)
		delete(s.blocked, ofTable)
		delete(s.blocked, exact)
	}
}
