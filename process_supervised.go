// SPDX-License-Identifier: Apache-2.0

package banyan

import "sync/atomic"

// Child identifies a supervisor's child for introspection. The successive processes of one child share it.
type Child struct {
	// ID is the child's name under its supervisor. It never changes.
	ID string
	// Restarts is the number of times that the child has been restarted.
	Restarts atomic.Uint64
}

// Supervised returns an option that marks the process as running the child c. It sets Label and Restarts in
// [ProcessInfo], and does not change how the process behaves.
func Supervised(c *Child) SpawnOption {
	return spawnOption(func(s *spawnConfig) { s.child = c })
}
