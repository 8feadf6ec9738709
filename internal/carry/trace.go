// SPDX-License-Identifier: Apache-2.0

package carry

import (
	"time"
)

// Trace asks a node for the messages that one process handles. The first request with an ID starts the trace.
type Trace struct {
	ID      string
	Process string // a registered name or a pid
	Rate    int    // events per second
	For     time.Duration
	Stop    bool
}

// The limits of traces.
const (
	MaxRate   = 1000
	MaxTime   = time.Hour
	MaxTraces = 8 // on one node
	// TraceLease is how long a trace outlives its last request.
	TraceLease = 3 * time.Second
)

// Event is one handled message.
type Event struct {
	At            time.Time
	Kind, Message string
	Queued, Took  time.Duration
	Error         string
	Values        string // a Set
}

// Events is what has happened since the last request.
type Events struct {
	List    []Event
	Skipped int // over the rate
}
