// SPDX-License-Identifier: Apache-2.0

// Package pressure measures whether a node is short of CPU, and paces the work that can wait.
//
// Go has no priorities: a heartbeat waits behind every goroutine that is runnable. So a node keeps its lease only if it
// bounds those. A [Gauge] measures how long new work waits for its first turn. One measurement is a round. After each,
// whatever starts work adjusts how much it starts: HTTP admission, and the budgets of the gauge. Slower background work
// asks [Gauge.High].
//
// A gauge measures only while there is much work, and costs nothing otherwise. See docs/adr/058-pressure.md.
package pressure
