// SPDX-License-Identifier: Apache-2.0

package main

import "time"

// A processTable is a snapshot of the host's processes, by process ID.
type processTable struct {
	cpu      map[int]time.Duration
	children map[int][]int
}

// tree returns the given processes and all their descendants, with their CPU times.
func (t processTable) tree(roots []int) map[int]time.Duration {
	found := map[int]time.Duration{}
	pending := append([]int(nil), roots...)
	for len(pending) > 0 {
		pid := pending[0]
		found[pid] = t.cpu[pid]
		pending = append(pending[1:], t.children[pid]...)
	}
	return found
}
