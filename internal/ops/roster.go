// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
)

// RosterBackend is set by package roster. Its methods return nothing for a roster that the node does not run.
type RosterBackend interface {
	// Rosters counts the keys of all nodes, as far as this one knows them.
	Rosters() []Roster
	// Keys lists the keys of all nodes, without their histories.
	Keys(KeyQuery) RosterKeys
	// Histories returns those that the keys have on this node.
	Histories(ctx context.Context, roster string, keys []string) (map[string]KeyHistory, error)
}

// Roster sums up a roster.
type Roster struct {
	Name     string
	Keys     int
	Failing  int
	Waiting  int
	Moving   int
	Running  map[banyan.Atom]int // by node, including those that are moving
	Obstacle string              // why the node that reports it starts no keys
}

// KeyStatus is what a key is doing.
type KeyStatus string

// The statuses.
const (
	KeyFailing KeyStatus = "failing" // its last run has failed, or it has failed repeatedly on its node
	KeyMoving  KeyStatus = "moving"  // it runs, but belongs on another node
	KeyRunning KeyStatus = "running"
	KeyWaiting KeyStatus = "waiting" // it is starting, or has no node
)

// Rank orders the statuses by the attention that they need.
func (s KeyStatus) Rank() int {
	switch s {
	case KeyFailing:
		return 0
	case KeyWaiting:
		return 1
	case KeyMoving:
		return 2
	}
	return 3
}

// KeyQuery selects a page of keys, which are sorted by the rank of their status, and then by name.
type KeyQuery struct {
	Roster string
	Search string // a part of the key, in any case
	// AfterStatus and After are the last key of the previous page. AfterStatus is "" for the first page.
	AfterStatus KeyStatus
	After       string
	Limit       int
}

// MaxKeys bounds KeyQuery.Limit.
const MaxKeys = 1000

// RosterKeys is a page of keys.
type RosterKeys struct {
	Rows    []RosterKey
	Matches int  // on all pages
	More    bool // after this page
}

// RosterKey describes one key.
type RosterKey struct {
	Key     string
	Status  KeyStatus
	PID     banyan.PID  // zero unless it runs
	Node    banyan.Atom // on which it runs, or else is to start; "" if there is none
	Target  banyan.Atom // to which it is moving
	History KeyHistory
}

// KeyHistory is what nodes remember of a key. A node forgets it some time after the key has left.
type KeyHistory struct {
	Restarts  int
	LastError string
	FailedAt  time.Time
}

// Merge adds what another node remembers.
func (h KeyHistory) Merge(other KeyHistory) KeyHistory {
	if other.FailedAt.After(h.FailedAt) {
		h.LastError, h.FailedAt = other.LastError, other.FailedAt
	}
	h.Restarts += other.Restarts
	return h
}
