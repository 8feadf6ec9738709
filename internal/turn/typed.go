// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
)

// Typed is a registered message that was given as a term.
type Typed struct {
	// Send sends it to a banyan.Dest of its server, with an idempotency key or "".
	Send func(ctx context.Context, to any, once string) (reply any, err error)
	// ReadOnly calls its method of that name, if it has one.
	ReadOnly func() bool
}
