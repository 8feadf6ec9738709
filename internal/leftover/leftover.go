// SPDX-License-Identifier: Apache-2.0

package leftover

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/renamed"
)

var hooks = friend.Of[banyan.Node]()

// Cast is an encoded banyan.Leftover, without its due time. It is sent as it is, so fields may only be added.
type Cast struct {
	Name        string // see banyan.Leftover.Name
	Fields      int
	Data, Exact []byte // see MarshalExact in package etf
	Carried     string // a carry.Set
}

// NewFunc is banyan.NewLeftover for the state of a process.
type NewFunc func(name string, fields int) (banyan.Leftover, bool)

// For returns the NewFunc of a server.
func For(self *banyan.Self) NewFunc {
	return func(name string, fields int) (banyan.Leftover, bool) { return hooks.NewLeftover(self, name, fields) }
}

// Encode encodes a cast of a registered type.
func Encode(l banyan.Leftover) (c Cast, err error) {
	c.Carried = string(*hooks.Carried(&l))
	c.Name, c.Fields = l.Name()
	if c.Name == "" {
		return c, fmt.Errorf("%w: call banyan.RegisterCast for %T", banyan.ErrNotRegistered, l.Note)
	}
	c.Data, c.Exact, err = Marshal(l.Note)
	return c, err
}

// Marshal returns Data and Exact for the message that p points to. One that can be encoded only with hints, such as a
// NaN, has no Data.
func Marshal(p any) (data, exact []byte, err error) {
	data, exact, err = friend.Of[etf.Encoder]().MarshalExact(p)
	if exact != nil {
		return data, exact, nil
	}
	return data, nil, err
}

// Decode returns the cast for a process on node.
func (c Cast) Decode(node *banyan.Node, newLeftover NewFunc) (banyan.Leftover, error) {
	l, known := newLeftover(c.Name, c.Fields)
	if !known {
		return banyan.Leftover{}, fmt.Errorf("this build has not registered the message: %w", banyan.ErrNotRegistered)
	}
	err := friend.Of[etf.Encoder]().UnmarshalExact(c.Data, c.Exact, l.Note, node)
	if err != nil && len(c.Exact) == 0 && !errors.Is(err, renamed.ErrField) { // it may be a term from Erlang
		l, _ = newLeftover(c.Name, c.Fields)
		err = fromErlang(c.Data, l.Note, node)
	}
	if err != nil {
		return banyan.Leftover{}, err
	}
	*hooks.Carried(&l) = carry.Set(c.Carried)
	return l, nil
}

func fromErlang(data []byte, p any, node *banyan.Node) error {
	term, _, err := etf.DecodeTerm(data, etf.DefaultLimits())
	if err != nil {
		return err
	}
	return etf.FromTerm(term, p, node)
}
