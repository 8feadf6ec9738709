// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/restart"
)

// internals is what the other packages of this module may use: see package friend. Spec grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// StateOf returns the type of the state of a worker, and nil for any other child.
func (internals) StateOf(s Spec) reflect.Type { return s.state }

// BackoffOf returns the option Backoff of a child, if it has that.
func (internals) BackoffOf(s Spec) (restart.Backoff, bool) {
	if s.backoff == nil {
		return restart.Backoff{}, false
	}
	return *s.backoff, true
}
