// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/typereg"
)

// A term that arrives from another node is decoded into the message type that its server has registered for it. This
// file does the same for Ask and Tell to a server of this node, so the result does not depend on where the server runs.

// termMessage is Ask or Tell.
type termMessage interface{ term() any }

func (a Ask[R]) term() any { return a.Term }
func (t Tell) term() any   { return t.Term }

// typed converts m to the message that p has registered for its term. The record is nil if there is none.
func (p *Self) typed(m termMessage, isCall bool) (*record, unsafe.Pointer, error) {
	terms := typereg.Terms.Load()
	if terms == nil || p.kind.server == nil {
		return nil, nil, nil
	}
	t, err := terms.Generic(m.term())
	if err != nil { // a value that cannot travel may still suit TermCall or TermCast
		return nil, nil, nil
	}
	mt := p.kind.target.lookupTerm(isCall, t)
	if mt == nil {
		return nil, nil, nil
	}
	msg := mt.New()
	if err := terms.Copy(m.term(), msg, p.node); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNotUnderstood, err)
	}
	rec := recordOf(mt)
	return rec, rec.msg.address(msg), nil
}

func (t *serverTarget) lookupTerm(isCall bool, message any) transport.MessageType {
	switch m := message.(type) {
	case Atom:
		return t.Lookup(isCall, m, 0)
	case term.Tuple:
		if len(m) > 0 {
			if tag, ok := m[0].(Atom); ok {
				return t.Lookup(isCall, tag, len(m)-1)
			}
		}
	default:
		if name := typereg.Terms.Load().StructName(m); name != "" {
			return t.LookupStruct(isCall, name)
		}
	}
	return nil
}

// askedResult is the result of an Ask that a typed handler has served, as if it had come from another node.
func askedResult(c *call, want *payload, failure error) (r parcel, err error) {
	var reply any
	if failure == nil {
		reply = c.rec.reply.value(c.reply.parcel())
	} else {
		form, ok := typereg.Errors()
		if !ok || c.state.Load()&callDone == 0 || want.typ != anyPayload().typ {
			return r, failure
		}
		reason := form.Term(failure)
		if term.OfRuntime(reason) {
			return r, failure
		}
		reply = term.Tuple{Atom("error"), reason}
	}
	r.box = want.allocate()
	if err := typereg.Terms.Load().Copy(reply, want.pointer(r.box), c.node); err != nil {
		return r, errors.Join(ErrReplyLost, fmt.Errorf("the reply cannot be decoded: %w", err))
	}
	return r, nil
}

// sendDecoded is Call or Cast for a message that was decoded from a term. dest is a Dest of its server.
func (r *record) sendDecoded(ctx context.Context, dest any, message unsafe.Pointer, once string) (any, error) {
	o := outgoing{rec: r, message: parcel{box: message}, owner: borrowed, dest: dest}
	if r.kind == kindCast {
		return nil, o.cast(ctx)
	}
	reply, err := o.call(ctx, []CallOption{callOnce{ID: once}})
	return r.reply.value(reply), err
}

// Typed converts a term to the call or cast that is registered for it with a type of state.
func (internals) Typed(node *Node, state reflect.Type, isCall bool, message any) (typed turn.Typed, _ error) {
	terms := typereg.Terms.Load()
	t, err := terms.Generic(message)
	if err != nil {
		return typed, err
	}
	mt := (&serverTarget{state}).lookupTerm(isCall, t)
	if mt == nil {
		name, register := messageName(t), "RegisterCast"
		if s := terms.StructName(t); s != "" {
			name = "%" + s
		} else if _, isTuple := t.(term.Tuple); !isTuple && reflect.TypeOf(t) != reflect.TypeFor[Atom]() {
			return typed, errors.New("a message is a struct, a tuple or an atom: in Elixir, use Banyan.message/2")
		}
		if isCall {
			register = "RegisterCall"
		}
		return typed, fmt.Errorf("%v has no message %s: check its name and form against banyan.%s", state, name, register)
	}
	m := mt.New()
	if err := terms.Strictly(t, m, node); err != nil {
		return typed, err
	}
	typed.Send = func(ctx context.Context, to any, once string) (any, error) {
		return recordOf(mt).sendDecoded(ctx, to, recordOf(mt).msg.address(m), once)
	}
	typed.ReadOnly = func() bool {
		reads, ok := m.(readOnlyMessage)
		return ok && reads.ReadOnly()
	}
	return typed, nil
}
