// SPDX-License-Identifier: Apache-2.0

package goid

// State is what a goroutine was doing when StateOf read it.
type State uint8

const (
	Unknown   State = iota // this build cannot read states, or does not know this one
	Blocked                // waits for a socket, channel, lock or timer, or for the garbage collector
	OnThread               // is in a system call or in C, or is blocked and locked: it occupies a thread
	Runnable               // has been woken, and waits for a CPU
	Running                // has a CPU
	Preempted              // has used up its time slice; the garbage collector may turn that into Runnable
)
