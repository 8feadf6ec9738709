// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
)

// Send sends one message to a banyan.Dest of its server, with an idempotency key or "".
type Send func(ctx context.Context, to any, once string) (reply any, err error) //lint:any of the message's types
