// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"github.com/banyan-go/banyan/internal/procinfo"
)

// Supervised returns an option that marks the process as running the child c. It sets Label and Restarts in
// [ProcessInfo], and does not change how the process behaves.
func (internals) Supervised(c *procinfo.Child) SpawnOption {
	return spawnOption(func(s *spawnConfig) { s.child = c })
}
