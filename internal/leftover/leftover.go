// SPDX-License-Identifier: Apache-2.0

package leftover

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/renamed"
	"github.com/banyan-go/banyan/internal/turn"
)

var hooks = friend.Of[banyan.Node]()

// Cast is an encoded turn.Leftover, without its due time. It is sent as it is, so fields may only be added.
type Cast struct {
	Name        string // see the runtime's LeftoverName
	Fields      int
	Data, Exact []byte // see MarshalExact in package etf
	Carried     string // a carry.Set
}

// NewFunc returns a Leftover to decode a cast into, and false if the server has no such registered cast.
type NewFunc func(name string, fields int) (turn.Leftover, bool)

// New is the NewFunc of servers with the state S.
func New[S any](name string, fields int) (turn.Leftover, bool) {
	return hooks.NewLeftover(reflect.TypeFor[S](), name, fields)
}

// For returns the NewFunc of a server.
func For(self *banyan.Self) NewFunc {
	return func(name string, fields int) (turn.Leftover, bool) {
		return hooks.NewLeftover(hooks.StateType(self), name, fields)
	}
}

// Encode encodes a cast of a registered type.
func Encode(l turn.Leftover) (c Cast, err error) {
	c.Carried = string(l.Carried)
	c.Name, c.Fields = hooks.LeftoverName(l)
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
func (c Cast) Decode(node *banyan.Node, newLeftover NewFunc) (turn.Leftover, error) {
	l, known := newLeftover(c.Name, c.Fields)
	if !known {
		return turn.Leftover{}, fmt.Errorf("this build has not registered the message: %w", banyan.ErrNotRegistered)
	}
	err := friend.Of[etf.Encoder]().UnmarshalExact(c.Data, c.Exact, l.Note, node)
	if err != nil && len(c.Exact) == 0 && !errors.Is(err, renamed.ErrField) { // it may be a term from Erlang
		l, _ = newLeftover(c.Name, c.Fields)
		err = fromErlang(c.Data, l.Note, node)
	}
	if err != nil {
		return turn.Leftover{}, err
	}
	l.Carried = carry.Set(c.Carried)
	return l, nil
}

func fromErlang(data []byte, p any, node *banyan.Node) error {
	term, _, err := etf.DecodeTerm(data, etf.DefaultLimits())
	if err != nil {
		return err
	}
	return etf.FromTerm(term, p, node)
}
