// SPDX-License-Identifier: Apache-2.0

package goid

// State is what a goroutine was doing when StateOf read it.
type State uint8

const (
	Unknown   State = iota // this build cannot read states
	Blocked                // waits for a socket, channel, lock or timer
	InSyscall              // is in a system call or in C, and occupies a thread
	Runnable               // has been woken, and waits for a CPU
	Running                // has a CPU
	Preempted              // has used up its time slice, and waits for a CPU
)
