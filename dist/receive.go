// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/control"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/dist/internal/handshake"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/transport"
)

// receiver turns the frames of one link into signals. It belongs to the link's reader and reuses all it holds. An error of
// any of its methods means that the link cannot be kept.
type receiver struct {
	l      *link
	port   transport.Port
	to     transport.Deliverer // the port, or turns
	ends   control.Ends
	in     frame.InCache
	pieces *frame.Assembler
	atoms  []etf.Atom
	dec    etf.Decoder
	msg    control.Message
	types  lastType

	hints  hint.Reader // valid while hinted is set
	hinted bool

	untyped any // where one is read into; empty between

	mayLast  func()         // is called before something that may take long; nil: nobody would mind
	large    bool           // the message that is being decoded has slowFrom bytes or more
	slow     *slowMessage   // what is being decoded, if that may take long
	behind   []*slowMessage // those that others decode, by age
	relieved bool           // another goroutine reads on
	last     *slowMessage   // since this one

	complained int64 // when an unreadable message was logged, on the link's clock; 0: never
}

// maxUnfinished is how many messages of one peer may be in pieces at a time.
const maxUnfinished = 4096

func newReceiver(l *link) *receiver {
	r := &receiver{l: l, port: l.t.port, to: l.t.port, ends: control.Ends{Local: l.t.name, Peer: l.peer}}
	r.pieces = frame.NewAssembler(frame.Limits{MaxMessage: l.t.cfg.MaxMessage + frameOverhead,
		MaxTotal: 2*l.t.cfg.MaxMessage + frameOverhead, MaxSequences: maxUnfinished})
	r.dec.Env = l.t.port
	if n, ok := l.t.port.(interface{ Node() *banyan.Node }); ok {
		r.dec.Env = n.Node()
	}
	return r
}

// frame handles one frame.
func (r *receiver) frame(body []byte) error {
	kind, seq, id, rest, err := frame.Parse(body)
	if err != nil {
		return err
	}
	if kind != frame.Tick && (kind == frame.Plain) != r.l.plain {
		return fmt.Errorf("%w: a frame of a form that was not agreed", frame.ErrProtocol)
	}
	if (kind == frame.First || kind == frame.Next) && !r.fragments() {
		return fmt.Errorf("%w: a fragment, which was not agreed", frame.ErrProtocol)
	}
	var whole *frame.Message
	switch kind {
	case frame.Tick:
		r.l.sawTick()
		return nil
	case frame.Plain:
		return r.message(nil, rest)
	case frame.Whole:
		if rest, err = r.header(rest); err != nil {
			return err
		}
		return r.message(r.atoms, rest)
	case frame.First:
		if rest, err = r.header(rest); err != nil {
			return err
		}
		whole, err = r.pieces.First(seq, id, r.atoms, rest)
	case frame.Next:
		whole, err = r.pieces.Next(seq, id, rest)
	}
	if err != nil || whole == nil {
		return err
	}
	return r.assembled(whole)
}

// header reads the header of a message into atoms, and gives what is behind it.
func (r *receiver) header(b []byte) (rest []byte, err error) {
	var n int
	if r.atoms, n, err = r.in.ParseHeader(b, r.atoms); err != nil {
		return nil, err
	}
	return b[n:], nil
}

// fragments reports whether they were agreed.
func (r *receiver) fragments() bool { return !r.l.plain && r.l.flags.Has(handshake.Fragments) }

// assembled handles a message that came in pieces. Its buffer is given away to the binary that most of it is, if there is one:
// whoever sends large messages is spared a copy of each. One that is much too large for the message is not.
func (r *receiver) assembled(m *frame.Message) error {
	r.dec.Owned, r.dec.Lent = cap(m.Data)-len(m.Data) <= len(m.Data)/4, false
	err := r.message(m.Atoms, m.Data)
	r.dec.Owned = false
	if r.slow != nil {
		r.settle()
	}
	if !r.dec.Lent && !r.relieved { // else the pieces are another's
		r.pieces.Recycle(m)
	}
	return err
}

// message handles a control term and its payload.
func (r *receiver) message(atoms []etf.Atom, data []byte) error {
	d, m := &r.dec, &r.msg
	d.Reset(data, atoms, r.l.t.cfg.Limits)
	friend.Of[etf.Encoder]().FromGo(d, r.l.friend.Load())
	if err := r.version(); err != nil {
		return err
	}
	if err := control.Decode(d, r.ends, m); err != nil {
		return err
	}
	s := &m.Signal
	if len(r.behind) > 0 && r.holds(s, atoms, data) {
		return nil
	}
	r.large = len(data) >= slowFrom
	if r.large && r.mayLast != nil {
		r.mayLast()
	}
	r.l.t.stats.received.Add(1)
	if m.Payload == control.NoPayload {
		switch n := d.Len(); {
		case m.Unreadable != nil:
			r.unreadable(m, m.Unreadable)
			return nil
		case n != 0:
			return fmt.Errorf("%w: %d bytes behind a message", frame.ErrProtocol, n)
		case m.HasReason:
			s.Reason = r.reason(m.Reason)
		}
	} else if deliver, err := r.payload(m); err != nil {
		r.unreadable(m, err)
		return nil
	} else if !deliver {
		return nil
	}
	if s.Name == netKernel && (s.Op == transport.OpMonitor || s.Op == transport.OpDemonitor) {
		return nil // it is alive for as long as the link is, and the end of that the peer sees by itself
	}
	r.out().Deliver(r.l, s)
	return nil
}

// payload reads what follows the control term. An error costs the message: where the next one begins is known by the frame.
func (r *receiver) payload(m *control.Message) (deliver bool, err error) {
	d, s := &r.dec, &m.Signal
	if err := r.version(); err != nil {
		return false, err
	}
	switch m.Payload {
	case control.Reason:
		var t any
		if t, err = d.Term(); err == nil {
			s.Reason, deliver = r.reason(t), true
		}
	case control.Args:
		deliver, err = r.args(m)
	case control.Body:
		deliver, err = r.body(s)
	}
	if n := d.Len(); err == nil && n != 0 {
		err = fmt.Errorf("%d bytes behind a message", n)
	}
	return deliver, err
}

// unreadable sees to a message whose payload is no term, or one that this node does not take. Whoever waits for something hears of
// it; the link goes on.
func (r *receiver) unreadable(m *control.Message, err error) {
	s := &m.Signal
	r.l.t.stats.undecodable.Add(1)
	if now := r.l.now(); r.complained == 0 || now-r.complained > int64(complainEvery) {
		r.complained = now
		r.handOver() // a log may take long
		r.port.Logger().Warn("message cannot be read", "peer", string(r.l.peer), "op", s.Op, "error", err)
	}
	switch {
	case m.Payload == control.Reason || m.HasReason: // that somebody has ended counts, whatever he says of it
		s.Reason = &banyan.RemoteError{Text: "the reason cannot be read: " + err.Error()}
		r.out().Deliver(r.l, s)
	case m.Payload == control.Args:
		r.l.send(&transport.Signal{Op: transport.OpSpawnReply, Ref: s.Ref, To: s.From, Err: "badarg"}, false)
	case s.Body.Kind == transport.BodyCall:
		r.answer(s, nil, fmt.Errorf("%w: %w", banyan.ErrNotUnderstood, err))
	}
}

// complainEvery is how often a link's unreadable messages are logged at most. All are counted.
const complainEvery = 10 * time.Second

// version reads what is before each term where they stand alone.
func (r *receiver) version() error {
	if !r.l.plain {
		return nil
	}
	if err := r.dec.Version(); err != nil {
		return fmt.Errorf("%w: %w", frame.ErrProtocol, err)
	}
	return nil
}

// args reads the arguments of a spawn request. An option that nobody knows is answered here.
func (r *receiver) args(m *control.Message) (deliver bool, err error) {
	t, err := r.dec.Term()
	if err != nil {
		return false, err
	}
	args, ok := t.(etf.List)
	if !ok || len(args) != m.Arity {
		return false, fmt.Errorf("arguments that are no list of %d", m.Arity)
	}
	s := &m.Signal
	if m.BadOption {
		r.l.send(&transport.Signal{Op: transport.OpSpawnReply, Ref: s.Ref, To: s.From, Err: "badopt"}, false)
		return false, nil
	}
	s.Spawn.Args = args
	if at := r.port.SpawnArgs(s.Spawn); at != nil {
		r.typedArgs(s.Spawn, at)
	} else if r.l.friend.Load() {
		for i, arg := range args {
			args[i] = friend.Of[etf.Encoder]().Unpacked(arg, r.dec.Env)
		}
	}
	return true, nil
}

// typedArgs gives the arguments of a constructor their Go types.
func (r *receiver) typedArgs(req *transport.SpawnRequest, at transport.SpawnArgs) {
	v, into := at.New()
	for i, p := range into {
		packed, err := friend.Of[etf.Encoder]().Unpack(req.Args[i], p, r.dec.Env)
		if !packed {
			err = etf.FromTerm(req.Args[i], p, r.dec.Env)
		}
		if err != nil {
			req.Bad = at.Bad(req.Function, i, err)
			return
		}
	}
	req.Value = v
}
