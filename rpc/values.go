// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Requests and answers are Erlang's terms. Between Banyan nodes the arguments and the result in them are packed with
// their Go types: see hint.Packed.

var packing = friend.Of[etf.Encoder]()

// ownRes is the last word of the references of newRes. Only their callers unpack a result.
const ownRes = 1 << 31

// packedCopy returns an argument or a result that shares nothing with v.
func packedCopy(v any) (any, error) {
	if p, ok := v.(hint.Packed); ok && p.Binary != nil { // it is never modified, and each receiver decodes a copy
		return v, nil
	}
	t, err := isolated(v)
	if _, isOK := v.(OK); err != nil || isOK {
		return t, err
	}
	return packing.PackCopy(v, t), nil
}

// keepsTypes reports whether the caller is a Banyan node that takes Go types.
func (r Request) keepsTypes() bool {
	return friend.Of[banyan.Node]().KeepsTypes(r.Self.Node(), r.Caller.Node)
}

// unpack replaces the packed arguments of c by their values, or by their terms.
func (c *call) unpack(asTerms bool) {
	c.sent = c.req.Args
	c.req.Args = make([]any, len(c.sent))
	for i, arg := range c.sent {
		c.req.Args[i] = packing.Unpacked(arg, c.req.Self.Node())
	}
	if asTerms {
		c.req.Args = termsFor(c.req.Args)
		c.sent = c.req.Args
	}
}

// termsFor returns the terms of arguments that have been received.
func termsFor(args []any) etf.List {
	terms := make(etf.List, len(args))
	for i, arg := range args {
		t, err := isolated(arg)
		if err != nil {
			t = arg
		}
		terms[i] = t
	}
	return terms
}

// storeCopy is store for a value that is not a T.
func storeCopy(n *banyan.Node, v, into any) error { return typereg.Terms.Load().Copy(v, into, n) }
