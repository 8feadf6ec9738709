// SPDX-License-Identifier: Apache-2.0

// Package align schedules periodic work at multiples of its period on the wall clock.
//
// Waking an idle Go program costs more than most periodic work does. Timers that expire together wake it once, and
// nodes with synchronized clocks then also exchange their packets in that one wake-up. Use a period that is a multiple
// of [Heartbeat] or of a second.
//
// The wall clock only selects the phase. A wait is measured on the monotonic clock and never exceeds the period, so a
// wrong or stepping clock costs wake-ups and nothing else. The package has no state and no goroutine, and works under
// testing/synctest.
//
// A loop that runs in simulated clusters aligns its timer through package doze.
//
// Do not align requests to a server that all nodes share, or samples of the node's own load.
package align
