// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package harness

// Pause panics, because this system has no SIGSTOP. See needs.Signals.
func (p *Process) Pause() { panic("harness: cannot pause a process on this system") }

// Resume does nothing, because no process is paused.
func (p *Process) Resume() {}
