// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/friend"
)

// internals is what the other packages of this module may use: see package friend. Spec grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// StateOf returns the type of the state of a worker, and nil for any other child.
func (internals) StateOf(s Spec) reflect.Type { return s.state }

// HasBackoff reports whether a child has that option.
func (internals) HasBackoff(s Spec) bool { return s.backoff != nil }
