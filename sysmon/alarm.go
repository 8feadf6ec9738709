// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"time"

	"github.com/banyan-go/banyan"
)

// Kind says what an alarm is about.
type Kind string

// The kinds that a monitor raises by itself.
const (
	LongQueue   Kind = "long queue"         // many messages wait for a process
	LongHandler Kind = "handler is stuck"   // a process has been in one handler for long
	Unkillable  Kind = "killed, still runs" // a process was killed, and its handler does not return
	Crashing    Kind = "crashes repeatedly" // a child crashes again and again
	HotProcess  Kind = "hot process"        // one process of many gets nearly all messages
	Refused     Kind = "messages refused"   // a mailbox is full, or the node's budget
	Dropped     Kind = "casts dropped"      // messages from other nodes were lost at a full mailbox
	SlowNode    Kind = "slow node"          // goroutines wait long for a processor
	Memory      Kind = "memory"             // the heap comes near Go's memory limit
	BusyLink    Kind = "busy link"          // much waits to be written to a node
	SilentLink  Kind = "silent link"        // a node does not show life as it has promised
	Flapping    Kind = "link comes and goes"

	NearIntensity Kind = "few restarts left"  // a supervisor has used four fifths of its restart intensity
	GaveUp        Kind = "supervisor gave up" // it has reached its restart intensity, and ended with its children
	LostMessages  Kind = "messages lost"      // many are lost with their process, or are answers that come too late
	SlowGC        Kind = "garbage collection" // it takes much of the processors' time, or pauses the program for long
	GoroutineLeak Kind = "goroutine leak"     // goroutines become more and more, and processes do not
	ClockJump     Kind = "clock jump"         // the wall clock was set, or the machine was suspended
	SourceFailed  Kind = "source failed"      // a function of AddSource panics, or does not return

	LongWait Kind = "long wait for a turn" // processes have work, and wait long for the scheduler to run them
)

// Kinds are all of them.
var Kinds = []Kind{LongQueue, LongHandler, Unkillable, Crashing, HotProcess, Refused, Dropped, SlowNode, Memory, BusyLink, SilentLink, Flapping,
	GaveUp, LostMessages, SlowGC, GoroutineLeak, ClockJump, SourceFailed, NearIntensity, LongWait}

// Alarm is something that needs a look. It lasts until it is cleared.
type Alarm struct {
	Kind Kind
	Node banyan.Atom
	// On is what it is about: a process's name, its place under its supervisor or its pid, or a node. PID is
	// set for a process that lives.
	On  string
	PID banyan.PID
	// Text says in a sentence what is wrong, Advice what to look at first.
	Text, Advice string
	Since        time.Time
	// Evidence is what was seen at that moment, as a stack; mostly empty.
	Evidence string
}

// Immutable lets it be sent without a copy.
func (Alarm) Immutable() {}

// Event is something that has happened.
type Event struct {
	At   time.Time
	Node banyan.Atom
	What What
	On   string
	PID  banyan.PID
	Text string
	// Evidence is a stack, for a crash or an alarm that has one.
	Evidence string
}

// Immutable lets it be sent without a copy.
func (Event) Immutable() {}

// What says what kind of event it is.
type What string

// The kinds of events.
const (
	Set      What = "alarm"
	Cleared  What = "cleared"
	Crash    What = "crash"
	LinkUp   What = "link up"
	LinkDown What = "link down"
	Action   What = "action" // somebody did something to the node by hand
)

// Reading is what a source says of one thing: see Monitor.AddSource.
type Reading struct {
	Kind         Kind
	On           string
	PID          banyan.PID
	Text, Advice string
	// Over tells that an alarm is to be set. One that is set already stays as long as there is a reading of it.
	Over     bool
	evidence func() string
	// processType is set if it is about one process.
	processType string
}
