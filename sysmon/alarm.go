// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"time"

	"github.com/banyan-go/banyan"
)

// Kind identifies the condition that an [Alarm] reports.
type Kind string

// The kinds of alarms that a [Monitor] raises without additional sources.
const (
	LongQueue   Kind = "long queue"          // a mailbox holds many messages, or they wait too long
	LongHandler Kind = "handler is stuck"    // a process has been in one handler for too long
	Unkillable  Kind = "killed, still runs"  // a process was killed, but its handler has not returned
	Crashing    Kind = "crashes repeatedly"  // a supervised child crashes repeatedly
	HotProcess  Kind = "hot process"         // one process receives nearly all messages of its type
	Refused     Kind = "messages refused"    // a mailbox is full, or the node's message budget is used up
	Dropped     Kind = "casts dropped"       // messages from nodes without flow control were dropped at a full mailbox
	SlowNode    Kind = "slow node"           // goroutines wait too long for a CPU
	Memory      Kind = "memory"              // the heap is close to Go's memory limit
	BusyLink    Kind = "busy link"           // the send queue of a connection is large
	SilentLink  Kind = "silent link"         // a connected node has missed its heartbeats
	Flapping    Kind = "link comes and goes" // the connection to a node is lost repeatedly

	NearIntensity Kind = "few restarts left"  // a supervisor has used four fifths of its restart intensity
	GaveUp        Kind = "supervisor gave up" // a supervisor reached its intensity, and exited with its children
	LostMessages  Kind = "messages lost"      // many messages are lost with their process, or are late replies
	SlowGC        Kind = "garbage collection" // garbage collection uses much CPU time, or causes long pauses
	GoroutineLeak Kind = "goroutine leak"     // the number of goroutines grows, but that of processes does not
	ClockJump     Kind = "clock jump"         // the wall clock was set, or the machine was suspended
	SourceFailed  Kind = "source failed"      // a function of AddSource panics, or does not return

	LongWait Kind = "long wait for a turn" // ready processes wait too long for the scheduler to run them
)

// Kinds lists the kinds of alarms that this package declares.
var Kinds = []Kind{LongQueue, LongHandler, Unkillable, Crashing, HotProcess, Refused, Dropped, SlowNode, Memory, BusyLink, SilentLink, Flapping,
	GaveUp, LostMessages, SlowGC, GoroutineLeak, ClockJump, SourceFailed, NearIntensity, LongWait}

// Alarm is a condition that needs an operator's attention. It stays active until it is cleared.
type Alarm struct {
	Kind Kind
	Node banyan.Atom
	// On names the subject: a node, or a process by its name, its place under its supervisor or its pid. PID is set
	// if the subject is a running process.
	On  string
	PID banyan.PID
	// Text describes the problem in one sentence. Advice suggests what to check first.
	Text, Advice string
	Since        time.Time
	// Evidence is diagnostic data from when the alarm was raised, such as a stack trace. It is usually empty.
	Evidence string
}

// Immutable marks an Alarm as safe to send between processes without copying.
func (Alarm) Immutable() {}

// Event records an occurrence on a node, such as a crash or an alarm that was raised or cleared.
type Event struct {
	At   time.Time
	Node banyan.Atom
	What What
	On   string
	PID  banyan.PID
	Text string
	// Evidence is the stack trace of a crash or an alarm, if it has one.
	Evidence string
}

// Immutable marks an Event as safe to send between processes without copying.
func (Event) Immutable() {}

// What is the kind of an [Event].
type What string

// The kinds of events.
const (
	Set      What = "alarm"     // an alarm was raised
	Cleared  What = "cleared"   // an alarm was cleared
	Crash    What = "crash"     // a process crashed
	LinkUp   What = "link up"   // a node connected
	LinkDown What = "link down" // a node disconnected
	Action   What = "action"    // an operator acted on the node
)

// Reading is a source's report on one subject, which Kind and On identify. Its fields are copied to the [Alarm]. See
// [Monitor.AddSource].
type Reading struct {
	Kind         Kind
	On           string
	PID          banyan.PID
	Text, Advice string
	// Over raises the alarm. An active alarm stays active for as long as the source returns a reading for it, even
	// with Over false.
	Over     bool
	evidence func() string
	// processType is set if it is about one process.
	processType string
}
