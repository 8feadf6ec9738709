// SPDX-License-Identifier: Apache-2.0

//go:build unix

package harness

import "syscall"

// Pause suspends the process until Resume. A test that also builds on Windows must call needs.Signals first.
func (p *Process) Pause() { p.Signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (p *Process) Resume() { p.Signal(syscall.SIGCONT) }
