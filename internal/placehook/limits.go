// SPDX-License-Identifier: Apache-2.0

package placehook

import "time"

// Limits lowers limits of a node that no option changes, so that the simulator reaches them with little work. Set it
// with package nodelocal before place.Start. A field that is 0 keeps its default.
type Limits struct {
	// PerSender is the number of due posts and jobs at which the outbox of a sender is full.
	PerSender int
	// Lane is the number of due jobs of one tenant that a shard keeps in memory.
	Lane int
	// Memory is the number of bytes that a node has for queued work.
	Memory int `json:",omitempty"`
	// Positions is the number of different posts and jobs that one attempt can add.
	Positions int
	// Retention is how long the calls of stored work are remembered at least.
	Retention time.Duration
}
