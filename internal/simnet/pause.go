// SPDX-License-Identifier: Apache-2.0

package simnet

import "time"

// Pause suspends the host's program for d, as SIGSTOP does, and returns at once. The kernel continues: it accepts
// connections, and buffers what arrives.
//
// Until the pause is over, the host's reads, accepts, dials and writes of packets do not return. A write to a stream
// does, because its caller may hold a mutex, which would stop virtual time. Its bytes leave after the pause.
func (h *Host) Pause(d time.Duration) {
	h.resumes.Store(new(time.Now().Add(d)))
	h.n.doze.Disturb()
}

// running returns the earliest time from now on at which the host is not paused.
func (h *Host) running(now time.Time) time.Time {
	if resumes := h.resumes.Load(); resumes != nil && resumes.After(now) {
		return *resumes
	}
	return now
}

// awaitResume blocks during a pause.
func (h *Host) awaitResume() {
	if resumes := h.resumes.Load(); resumes != nil && time.Now().Before(*resumes) {
		<-time.After(time.Until(*resumes))
	}
}
