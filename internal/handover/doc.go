// SPDX-License-Identifier: Apache-2.0

// Package handover decides how the process of a roster's key, or a worker of a pool, stops. It reads no clock and sends
// nothing.
//
// A process whose successor can inherit its casts stays in service for as long as possible:
//
//	Serving -> Quieting -> Finishing -> Terminating -> Parked -> Released
//
// Any other process handles its backlog itself. So does one that has declined in Finishing:
//
//	Serving -> Fencing -> Draining -> Replying -> Stopping -> Terminating
//
// The invariant of both: the mailbox stays open until the fence, which is when no node hands out the PID, and every
// cast that was sent to it has arrived.
package handover
