// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
	"reflect"
)

// Send sends one message to a banyan.Dest of its server, with an idempotency key or "".
type Send func(ctx context.Context, to any, once string) (reply any, err error) //lint:any of the message's types

// Typed converts a term to the call or cast that is registered for it with a type of state. node is the *banyan.Node.
// Package banyan sets it.
var Typed func(node any, state reflect.Type, isCall bool, message any) (Send, error) //lint:any a node and a term
