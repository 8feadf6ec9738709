// SPDX-License-Identifier: Apache-2.0

package succession

import (
	"sync"

	"github.com/banyan-go/banyan"
)

var successors sync.Map // of *banyan.Self

// Begin marks a process until end is called, which must be when its constructor returns.
func Begin(self *banyan.Self) (end func()) {
	successors.Store(self, true)
	return func() { successors.Delete(self) }
}

// Continues reports whether self is in the constructor of a successor.
func Continues(self *banyan.Self) bool {
	_, ok := successors.Load(self)
	return ok
}
