// SPDX-License-Identifier: Apache-2.0

package turn

import "github.com/banyan-go/banyan/internal/guard"

// IfExists is a message that may be only for a server that exists: see [Gate].
type IfExists interface{ IfExists() bool }

// NeedsServer calls the method IfExists of a message, if it has one. A message whose method panics creates nothing.
func NeedsServer(message any) bool {
	m, needs := message.(IfExists)
	if needs {
		_ = guard.Call(func() { needs = m.IfExists() })
	}
	return needs
}
