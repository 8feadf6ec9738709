// SPDX-License-Identifier: Apache-2.0

package measure

import (
	"log/slog"
	"time"
)

// Measure names a node metric whose history package sysmon records.
type Measure string

// The recorded measures. Rates are per second.
const (
	Received   Measure = "received"   // rate of messages received by processes
	Sent       Measure = "sent"       // rate of messages sent by processes
	Waiting    Measure = "waiting"    // messages in mailboxes
	Lost       Measure = "lost"       // rate of messages that were never handled
	Busy       Measure = "busy"       // fraction of CPU time in use, 0 to 1
	Collecting Measure = "collecting" // fraction of CPU time used by the garbage collector
	Delay      Measure = "delay"      // 99th percentile of goroutine scheduling latency, in seconds
	Heap       Measure = "heap"       // heap size in bytes
	Goroutines Measure = "goroutines"
	Processes  Measure = "processes"
	Traffic    Measure = "traffic" // rate of bytes over all connections, in both directions

	TurnWait Measure = "turn wait" // seconds: the longest current wait of a ready process for its turn
)

// History holds the recent metrics of a node. Each series has one value per Step, and ends at End.
type History struct {
	End    time.Time
	Step   time.Duration
	Series []Series
}

// Immutable marks a History as safe to send between processes without copying.
func (History) Immutable() {}

// Series holds the values of one measure, oldest first. An unknown value is negative.
type Series struct {
	Measure Measure
	Values  []float64
}

// LogRecord is a log record that sysmon.KeepLog has retained.
type LogRecord struct {
	At    time.Time
	Level slog.Level
	Text  string // the message and its attributes
}

// Immutable marks a LogRecord as safe to send between processes without copying.
func (LogRecord) Immutable() {}
