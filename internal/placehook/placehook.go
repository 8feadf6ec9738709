// SPDX-License-Identifier: Apache-2.0

package placehook

import (
	"reflect"
	"time"
)

// Target is a kind of entities or a singleton, without the type of its state.
type Target struct {
	Name  string
	Keyed bool // false for a singleton
	State reflect.Type
	Dest  func(key string) any
}

// Commits reports whether a node can save states.
type Commits interface {
	// ProbeCommits starts a check, as a failed commit does.
	ProbeCommits()
	// CommitsRefused returns an error while all commits fail.
	CommitsRefused() error
}

// Finding is a stored state, or with an empty Key and Whole set a whole declaration, that a build cannot use.
type Finding struct {
	Name, Key      string
	Whole, Warning bool
	Err            error
}

// Work is a stored reminder, post or job.
type Work struct {
	// ID is the same for all attempts, and differs between the occurrences of a reminder.
	ID    string
	What  string // such as `job "mail"`
	Owner string // the process that stores it
	Due   time.Time
	// Missing names a declaration without which it cannot run, or is "".
	Missing string
}

// OutboxCaveat ends the caveats of every key whose state is restored. The command prints it once for all.
const OutboxCaveat = "jobs and delayed posts that were canceled or have run since the backup are not restored, " +
	"and posts that were received since then come again only if the turn of a restored sender happens again"
