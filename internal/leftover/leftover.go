// SPDX-License-Identifier: Apache-2.0

package leftover

import (
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/friend"
)

const maxSize = 16 << 20 // a larger cast is handled by the old process

var hooks = friend.Of[banyan.Node]()

// Cast is an encoded banyan.Leftover. Fields may be added.
type Cast struct {
	Name        string
	Fields      int
	Data, Exact []byte // see MarshalExact in package etf
	Carried     string
}

// Size returns the number of bytes.
func (c Cast) Size() int { return len(c.Name) + len(c.Data) + len(c.Exact) + len(c.Carried) }

// Pack encodes as many casts as it can. It omits those of timers, which belong to the old state.
func Pack(leftovers []banyan.Leftover) (casts []Cast, failure error) {
	for _, l := range leftovers {
		if hooks.FromTimer(l) {
			continue
		}
		c, err := pack(l)
		if err != nil {
			failure = fmt.Errorf("%T: %w", l.Note, err)
			continue
		}
		casts = append(casts, c)
	}
	return casts, failure
}

func pack(l banyan.Leftover) (c Cast, err error) {
	c.Carried = string(*hooks.Carried(&l))
	c.Name, c.Fields = l.Name()
	if c.Name == "" {
		return c, banyan.ErrNotRegistered
	}
	c.Data, c.Exact, err = friend.Of[etf.Encoder]().MarshalExact(l.Note)
	if err != nil && c.Exact == nil { // a NaN, for example, has only the exact form
		return c, err
	}
	if c.Size() > maxSize {
		return c, fmt.Errorf("it has %d bytes, and the limit is %d", c.Size(), maxSize)
	}
	return c, nil
}

// Unpack decodes as many casts as it can, for the server self.
func Unpack(self *banyan.Self, casts []Cast) (leftovers []banyan.Leftover, failure error) {
	for _, c := range casts {
		l, known := hooks.NewLeftover(self, c.Name, c.Fields)
		err := banyan.ErrNotRegistered
		if known {
			err = friend.Of[etf.Encoder]().UnmarshalExact(c.Data, c.Exact, l.Note, self.Node())
		}
		if err != nil {
			failure = fmt.Errorf("%s: %w", c.Name, err)
			continue
		}
		*hooks.Carried(&l) = carry.Set(c.Carried)
		leftovers = append(leftovers, l)
	}
	return leftovers, failure
}
