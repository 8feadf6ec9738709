// SPDX-License-Identifier: Apache-2.0

package entityview

import "time"

// LogPage is a page of one log of an entity, newest first.
type LogPage struct {
	Entries []LogEntry
	Next    string // the cursor for older entries; "" if there are none
}

// LogEntry is place.Logged.
type LogEntry struct {
	Cursor string
	Time   time.Time
	JSON   []byte // nil if the stored data has no JSON form
}

// Consumer is place.ConsumerStats over nodes.
type Consumer struct {
	Kind, Log, Name string
	Lag             time.Duration // the maximum
	Node            string        // that has this lag; "" if it is 0
	Error           string        // of the failing node with the highest lag
	Held            int           // the sum
	Paused          bool
}

// Duplicate is place.Duplicate.
type Duplicate struct {
	Index, Value string
	Keys         []string
}

// MaxDuplicates is the number of duplicates that package place returns at most.
const MaxDuplicates = 1000
