// SPDX-License-Identifier: Apache-2.0

package placehook

import (
	"sync"
	"sync/atomic"
)

// Builds keeps apart the job types of several builds in one program. Without it, a node runs any job type of its
// program, even one that it was not started with. The nodes of a test share it by package nodelocal. It may be nil.
type Builds struct {
	// Separate turns it on.
	Separate atomic.Bool
	// HidesAll extends it to the job types that no node has been started with.
	HidesAll bool

	declared sync.Map // of names
}

// Declare notes that a node is started with a job type.
func (b *Builds) Declare(job string) {
	if b != nil {
		b.declared.Store(job, true)
	}
}

// Hides reports whether a job type is unknown to the nodes that were started without it.
func (b *Builds) Hides(job string) bool {
	if b == nil {
		return false
	}
	_, declared := b.declared.Load(job)
	return b.HidesAll || declared && b.Separate.Load()
}

// SoleProgram, if a test has set it for a node, makes place.Start check the calls of place.Cron as in production.
type SoleProgram bool

// StepObserver, if a test has set it for a node, learns what the functions of workflows do there.
type StepObserver func(StepEvent)

// StepEvent says that a function has reached a step, or is attempting it.
type StepEvent struct {
	Run, Nonce string
	Step       string // "" if the function has succeeded, or has called Continue

	Attempted bool
	// These are set for an attempt. Action is equal for steps that evidently do the same, and "" if it is not known.
	Action  string
	HasUndo bool
}

// Rehearsal is true for a node that continues from the moment of a backup, so that its restore has lost nothing.
type Rehearsal bool
