// SPDX-License-Identifier: Apache-2.0

package statecheck

import (
	"context"
	"time"
)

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

// RehearsalHooks is what servicetest.Rehearse needs from package place.
type RehearsalHooks[DB, Placed any] struct {
	// Placement returns the roles and zones that a cluster needs to run the declarations.
	Placement func(placed []Placed) (roles, zones []string)
	// ResumeJobs resumes all paused job types, and returns them.
	ResumeJobs func(ctx context.Context, d DB) ([]string, error)
	// Work visits all work except dead letters. It does not read one snapshot.
	Work func(ctx context.Context, d DB, placed []Placed, visit func(Work)) error
}

// Rehearsal is a RehearsalHooks[*db.DB, place.Placed], set when package place is initialized.
var Rehearsal any //lint:any RehearsalHooks of the types of db and place
