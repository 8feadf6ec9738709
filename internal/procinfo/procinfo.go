// SPDX-License-Identifier: Apache-2.0

package procinfo

import (
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/term"
)

// A Sample holds the counters and status of one process that can be read without allocating.
type Sample struct {
	PID      term.PID
	Kind     string    // type of the server's state, or function of a plain process
	Runtime  bool      // whether Kind belongs to one of Banyan's own packages
	Name     term.Atom // first registered name, if any
	Label    string    // child ID under its supervisor
	Parent   term.PID
	Restarts uint64 // restarts of that child
	In, Out  uint64 // messages received and sent
	Turns    uint64 // messages handled
	Queue    int    // messages waiting
	Bytes    int64  // approximate size of the mailbox
	Running  bool   // in a handler, or scheduled to run one
	Waiting  bool   // blocked in a handler, for example on a call
	Plain    bool   // a plain process, which runs on its own goroutine until it exits
	Started  time.Time
	// Suspended reports whether the server is waiting for banyan.Resume. A suspended server also counts as Running.
	Suspended bool
}

// ProcessDetail is what is known of one process beyond ProcessInfo.
type ProcessDetail struct {
	// Watches are the processes that it monitors.
	Watches []Watch
	// WatchedBy are the processes that monitor it.
	WatchedBy []term.PID
	// GroupLeader takes its output; zero if it has none.
	GroupLeader term.PID
	// Timers are those that are to send it something, at most 100 of them.
	Timers []TimerInfo
	// SystemMessages is how many of those of Inspect, Suspend and the like wait for it.
	SystemMessages int
}

// TimerInfo is a timer of a process.
type TimerInfo struct {
	Message string        // its type; "a note" for CastAfter
	Every   time.Duration // 0: once
	In      time.Duration // until it fires; 0: the process has yet to take the last tick
}

// Watch is whom a monitor watches: a process, or whoever had a name on a node.
type Watch struct {
	PID        term.PID
	Name, Node term.Atom // set if it watches by name
}

// Totals holds counters summed over all processes that a node has run since it started.
type Totals struct {
	Started uint64
	// Crashed, Killed and Ended count the processes that have exited: with an error or panic (their own or
	// another process's), by a kill, and gracefully.
	Crashed, Killed, Ended uint64
	// Restarted counts the processes that a supervisor started as a restart.
	Restarted uint64
	// In and Out count messages received and sent.
	In, Out uint64
}

// CallTotals counts the calls made from a node, to local and remote servers, by outcome. A call to a name that is
// not registered is not counted.
type CallTotals struct {
	Answered     uint64 // the server replied
	Refused      uint64 // the server returned an error
	TimedOut     uint64 // no reply arrived before the deadline
	NotDelivered uint64 // no handler ran: no such process, a full mailbox, or no connection
	Died         uint64 // the server exited during the call, or the connection to its node was lost
	GivenUp      uint64 // the caller's context was done, or the caller exited
}

// Crash describes a process that exited abnormally or failed to start.
type Crash struct {
	At          time.Time
	PID         term.PID
	Name        term.Atom // registered name, if any
	Label       string    // child ID under its supervisor
	Kind        string
	Reason      string
	LastMessage string // type of the message it was handling, if any
	Stack       string // stack trace, if it panicked
	Start       bool   // whether it failed to start
}

// Child identifies a supervisor's child for introspection. The successive processes of one child share it.
type Child struct {
	// ID is the child's name under its supervisor. It never changes.
	ID string
	// Restarts is the number of times that the child has been restarted.
	Restarts atomic.Uint64
}

// Labels returns the child's name and its restarts; c may be nil.
func (c *Child) Labels() (id string, restarts uint64) {
	if c == nil {
		return "", 0
	}
	return c.ID, c.Restarts.Load()
}
