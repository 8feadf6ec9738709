// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Requests and answers are Erlang's terms. Between Banyan nodes the arguments and the result in them are packed with
// their Go types: see hint.Packed.

var packing = friend.Of[etf.Encoder]()

// ownRes is the last word of the references of newRes. Only their callers unpack a result.
const ownRes = 1 << 31

// packedCopy returns an argument or a result that shares nothing with v, for any receiver.
func packedCopy(v any) (any, error) {
	if p, ok := v.(hint.Packed); ok && p.Binary != nil { // it is never modified, and each receiver decodes a copy
		return v, nil
	} else if ok {
		v = p.Value
	}
	if arrivesAsCopy(reflect.TypeOf(v)) {
		copied, err := clone.Any(v)
		return hint.Packed{Value: copied}, err
	}
	t, err := isolated(v)
	if err != nil || !needsPacking(v) {
		return t, err
	}
	packed, err := packing.PackEncoded(v, t)
	if err != nil {
		return t, nil
	}
	return packed, nil
}

// packedResult is packedCopy for a caller on another node that keeps types, and so needs no term.
func packedResult(v any) (any, error) {
	if needsPacking(v) {
		if packed, err := packing.PackEncoded(v, nil); err == nil {
			return packed, nil
		}
	}
	return isolated(v)
}

func needsPacking(v any) bool {
	_, isOK := v.(OK)
	return !isOK && !packing.IsTerm(v)
}

// ownCopy returns the value of a result of packedCopy that is a copy and not an encoding. It is the receiver's.
func ownCopy(t any) (v any, ok bool) {
	p, ok := t.(hint.Packed)
	return p.Value, ok && p.Binary == nil
}

// unpacked returns the value of t if it is packed, and otherwise t.
func unpacked(t any, n *banyan.Node) any {
	if v, ok := ownCopy(t); ok {
		return v
	}
	return packing.Unpacked(t, n)
}

// plainTypes maps a reflect.Type to the result of isPlain.
var plainTypes sync.Map

// arrivesAsCopy reports whether a value of type t, which may be nil, arrives on another node exactly as a copy of it.
func arrivesAsCopy(t reflect.Type) bool {
	if t == nil {
		return false
	}
	if t == reflect.TypeFor[string]() || t == reflect.TypeFor[bool]() {
		return true
	}
	if _, _, registered := typereg.Name(t); !registered || t.Kind() != reflect.Struct {
		return false // it would arrive as a term in an interface
	}
	plain, known := plainTypes.Load(t)
	if !known {
		plain = isPlain(t, nil)
		plainTypes.Store(t, plain)
	}
	return plain.(bool)
}

// isPlain reports whether a type consists of data that is sent whole, and by no method. outer are the types around it.
func isPlain(t reflect.Type, outer []reflect.Type) bool {
	if slices.Contains(outer, t) { // its values may have cycles, which cannot be sent
		return false
	}
	outer = append(outer, t)
	for m := range reflect.PointerTo(t).Methods() {
		if strings.HasPrefix(m.Name, "Marshal") || strings.HasPrefix(m.Name, "Unmarshal") {
			return false
		}
		if slices.Contains([]string{"Clone", "Immutable", "Error"}, m.Name) { // a copy may share it
			return false
		}
	}
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if _, tagged := f.Tag.Lookup("etf"); tagged || f.Anonymous || !f.IsExported() || !isPlain(f.Type, outer) {
				return false
			}
		}
		return true
	case reflect.Map:
		return isPlain(t.Key(), outer) && isPlain(t.Elem(), outer)
	case reflect.Slice, reflect.Array:
		return isPlain(t.Elem(), outer)
	case reflect.String:
		return t != reflect.TypeFor[etf.Atom]() // not every text is an atom
	}
	return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Uint64 // and not every float is a term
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
		c.req.Args[i] = unpacked(arg, c.req.Self.Node())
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
