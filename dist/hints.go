// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/renamed"
	"github.com/banyan-go/banyan/internal/transport"
)

// hintedAtom begins {Atom, Hints, Message} between Banyan nodes, where Message is any other form. See package hint.
const hintedAtom banyan.Atom = "$banyan_hinted"

// hintedBody is body for a peer that takes hints. Whether there are any is known only afterwards, so the wrapper is
// inserted then.
func (e *encoder) hintedBody(s *transport.Signal) error {
	enc := &e.enc
	start := len(enc.Bytes())
	e.hints.Reset(start)
	friend.Of[etf.Encoder]().Record(enc, &e.hints)
	err := e.body(s)
	friend.Of[etf.Encoder]().Record(enc, nil)
	if err != nil || len(e.hints.Bytes()) == 0 {
		return err
	}
	end := len(enc.Bytes())
	enc.Tuple(3)
	enc.Atom(hintedAtom)
	enc.Binary(e.hints.Bytes())
	var small [256]byte
	buf := enc.Bytes()
	wrapper := append(small[:0], buf[end:]...)
	copy(buf[start+len(wrapper):], buf[start:end])
	copy(buf[start:], wrapper)
	return nil
}

// args writes the arguments of a spawn request.
func (e *encoder) args(args []any) error {
	if !e.keepsTypes {
		return e.enc.Term(etf.List(args))
	}
	packed := make(etf.List, len(args))
	for i, arg := range args {
		packed[i] = friend.Of[etf.Encoder]().Pack(arg)
	}
	return e.enc.Term(packed)
}

// leavesAtom begins {Atom, Class, Reason}, an exit reason for a peer that keeps types. See errclass.OfReason.
const leavesAtom banyan.Atom = "$banyan_reason"

// reason returns the term of an exit reason, with the sentinels that the term does not name.
func (e *encoder) reason(err error) any {
	t := reasonTerm(err)
	if _, isTerm := err.(*banyan.TermError); !e.keepsTypes || isTerm && !hasClass(err) { // spares each answer of rpc
		return t
	}
	if class := errclass.OfReason(err); class != nil {
		return etf.Tuple{leavesAtom, class, t}
	}
	return t
}

func hasClass(err error) bool {
	class, _ := errclass.Get(err)
	return class != ""
}

// reason is the inverse of encoder.reason.
func (r *receiver) reason(t any) error {
	wrapper, _ := t.(etf.Tuple)
	if len(wrapper) != 3 || wrapper[0] != any(leavesAtom) || !r.l.friend.Load() {
		return termReason(t)
	}
	class, _ := wrapper[1].([]byte)
	return errclass.SetLeaves(termReason(wrapper[2]), class)
}

// hintClass adds the class of the error that is written next.
func (e *encoder) hintClass(err error) {
	if !e.takesHints {
		return
	}
	if class := errclass.WithLeaves(errclass.Of(err), err); class != nil {
		e.hints.AddErrorClass(len(e.enc.Bytes()), class)
	}
}

// classified gives the error of a reply the class that came with the term at an offset.
func (r *receiver) classified(err error, at int) error {
	if !r.hinted {
		return err
	}
	if class, ok := r.hints.Take(at, hint.ErrorClass); ok {
		if _, remote := errclass.Get(err); remote {
			errclass.Set(err, class)
		} else {
			_ = errclass.SetLeaves(err, class) // this is the runtime's verdict on the call, which no wrapper may hide
		}
	}
	return err
}

// hintedBody reads the hints of a message, and the message after them.
func (r *receiver) hintedBody(s *transport.Signal) (deliver bool, err error) {
	d := &r.dec
	list, err := d.Bytes()
	if err == nil {
		err = r.hints.Reset(list, d.Pos(), d.Pos()+d.Len())
	}
	if err != nil {
		return false, err
	}
	r.hinted = true
	friend.Of[etf.Encoder]().Apply(d, &r.hints)
	defer func() {
		r.hinted = false
		_ = r.hints.Reset(nil, 0, 0) // releases the message
	}()
	return r.body(s)
}

// expectsHints reports whether hints can follow hintedAtom here: it is the outermost wrapper, and from a Banyan node.
func (r *receiver) expectsHints(b *transport.Body) bool {
	return !r.hinted && b.Timeout == 0 && b.Carried == "" && r.l.friend.Load() && r.dec.Peek() == etf.KindBinary
}

// generic reads a message of no known type into s. deliver is false if the term is valid only with its hints, as a NaN
// is: that must not close the connection.
func (r *receiver) generic(s *transport.Signal) (deliver bool, err error) {
	d, b := &r.dec, &s.Body
	start := d.Pos()
	if r.hinted && b.Nobody && b.Kind == transport.BodyCast && s.Op == transport.OpSend {
		b.TagTerm = friend.Of[etf.Encoder]().Defer(d) // a cast has no tag; package place may know the type, and forward the cast
	}
	b.Value, err = r.term()
	if err == nil || !r.hinted && !errors.Is(err, renamed.ErrField) {
		return true, err
	}
	d.SetPos(start)
	if b.Nobody && errors.Is(err, renamed.ErrField) { // package place may forward it to a node of the sender's build
		b.Value, err = d.Term()
		if err == nil {
			return true, nil
		}
		d.SetPos(start)
	}
	if err := d.Skip(); err != nil {
		return false, err
	}
	r.l.t.stats.undecodable.Add(1)
	if b.Kind == transport.BodyCall {
		r.answer(s, nil, fmt.Errorf("%w: %w", banyan.ErrNotUnderstood, err))
		return false, nil
	}
	r.handOver() // a log may take long
	r.port.Logger().Warn("message cannot be decoded", "peer", string(r.l.peer), "error", err)
	return false, nil
}
