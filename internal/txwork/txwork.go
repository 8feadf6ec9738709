// SPDX-License-Identifier: Apache-2.0

package txwork

import "time"

// Work belongs to one attempt at a transaction. Its functions run on the goroutine that has called Update or View.
type Work struct {
	// Size is the memory that it holds until the attempt is over, in bytes.
	Size int
	// Name is that of a named job, or "". The work is rolled back if later work of the attempt Replaces its name.
	Name     string
	Replaces bool
	// Write adds its rows, after the function of the transaction has returned nil. It is nil for work that cannot be a
	// part of the commit. If the outcome is unknown, the transaction then tries to find it out.
	Write func() error
	// Finish is called once, before the callbacks of OnCommit. It may be nil. A View returns its error, and an Update,
	// which has committed, logs it.
	Finish func(Outcome) error
}

// Outcome is the result of an attempt for one [Work].
type Outcome struct {
	State State
	At    time.Time // when the attempt was over
}

// State says whether work is to take effect.
type State uint8

// The states of an [Outcome].
const (
	RolledBack State = iota
	Committed
	Unknown
)
