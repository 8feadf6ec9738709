// SPDX-License-Identifier: Apache-2.0

package leftover

import (
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

const maxSize = 16 << 20 // a larger cast is handled by the old process

// Size returns the number of bytes.
func (c Cast) Size() int { return len(c.Name) + len(c.Data) + len(c.Exact) + len(c.Carried) }

// OfState reports whether a cast belongs to the state or the goroutines of the process that leaves it: it comes from
// a timer, or from its own node by its Ref. A successor with a new state must not get it.
func OfState(l turn.Leftover) bool {
	return hooks.FromTimer(l) || hooks.IsOwn(l) || hooks.IsDirect(l)
}

// Pack encodes as many casts as it can.
func Pack(leftovers []turn.Leftover) (casts []Cast, failure error) {
	for _, l := range leftovers {
		c, err := Encode(l)
		if err == nil && c.Size() > maxSize {
			err = fmt.Errorf("it has %d bytes, and the limit is %d", c.Size(), maxSize)
		}
		if err != nil {
			failure = fmt.Errorf("%T: %w", l.Note, err)
			continue
		}
		casts = append(casts, c)
	}
	return casts, failure
}

// Unpack decodes as many casts as it can, for the server self.
func Unpack(self *banyan.Self, casts []Cast) (leftovers []turn.Leftover, failure error) {
	for _, c := range casts {
		l, err := c.Decode(self.Node(), For(self))
		if err != nil {
			failure = fmt.Errorf("%s: %w", c.Name, err)
			continue
		}
		leftovers = append(leftovers, l)
	}
	return leftovers, failure
}
