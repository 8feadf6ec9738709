// SPDX-License-Identifier: Apache-2.0

package control

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/transport"
)

// ErrSignal: a signal that lacks what its operation needs.
var ErrSignal = errors.New("dist: not a signal that can be sent")

// Forms are the newer forms of operations that a peer understands.
type Forms struct {
	Sender  bool // SEND_SENDER
	Payload bool // of exits and downs
}

// Encode writes the control message of s and says what payload must follow. nobody is a pid of this node, which stands in
// where the format wants a sender and s has none.
func Encode(e *etf.Encoder, nobody banyan.PID, s *transport.Signal, f Forms) (Payload, error) {
	from := s.From
	if from.IsZero() {
		from = nobody
	}
	switch s.Op {
	case transport.OpSend:
		if s.To.IsZero() {
			return 0, fmt.Errorf("%w: a message to nobody", ErrSignal)
		}
		if s.From.IsZero() || !f.Sender { // from no process: the older form, which names none
			head(e, 3, opSend)
			e.Atom("")
		} else {
			head(e, 3, opSendSender)
			e.PID(s.From)
		}
		e.PID(s.To)
		return Body, e.Err()
	case transport.OpSendName:
		head(e, 4, opRegSend)
		e.PID(from)
		e.Atom("")
		e.Atom(s.Name)
		return Body, e.Err()
	case transport.OpSendAlias:
		head(e, 3, opAliasSend)
		e.PID(from)
		e.Ref(s.Ref)
		return Body, e.Err()
	case transport.OpLink:
		pair(e, opLink, s)
		return NoPayload, e.Err()
	case transport.OpExit:
		if !f.Payload {
			return within(e, opExit, s)
		}
		pair(e, opPayloadExit, s)
		return Reason, e.Err()
	case transport.OpExit2:
		if !f.Payload {
			return within(e, opExit2, s)
		}
		pair(e, opPayloadExit2, s)
		return Reason, e.Err()
	case transport.OpGroupLeader:
		pair(e, opGroupLeader, s)
		return NoPayload, e.Err()
	case transport.OpUnlink:
		return NoPayload, unlink(e, opUnlinkID, s)
	case transport.OpUnlinkAck:
		return NoPayload, unlink(e, opUnlinkIDAck, s)
	case transport.OpMonitor:
		watch(e, opMonitorP, s)
		return NoPayload, e.Err()
	case transport.OpDemonitor:
		watch(e, opDemonitorP, s)
		return NoPayload, e.Err()
	case transport.OpDown:
		payload := Reason
		if f.Payload {
			head(e, 4, opPayloadMonitorPExit)
		} else {
			head(e, 5, opMonitorPExit)
			payload = Within
		}
		pidOrName(e, s.From, s.Name)
		e.PID(s.To)
		e.Ref(s.Ref)
		return payload, e.Err()
	case transport.OpSpawn:
		return Args, spawn(e, s)
	case transport.OpSpawnReply:
		payload := spawnReply(e, s)
		return payload, e.Err()
	}
	return 0, fmt.Errorf("%w: operation %d", ErrSignal, s.Op)
}

func head(e *etf.Encoder, arity int, op int64) {
	e.Tuple(arity)
	e.Int(op)
}

// pair writes {Op, From, To}.
func pair(e *etf.Encoder, op int64, s *transport.Signal) {
	head(e, 3, op)
	e.PID(s.From)
	e.PID(s.To)
}

// within writes {Op, From, To, of which the reason is the last element.
func within(e *etf.Encoder, op int64, s *transport.Signal) (Payload, error) {
	head(e, 4, op)
	e.PID(s.From)
	e.PID(s.To)
	return Within, e.Err()
}

// unlink writes {Op, ID, From, To}.
func unlink(e *etf.Encoder, op int64, s *transport.Signal) error {
	if s.ID == 0 {
		return fmt.Errorf("%w: unlinking needs an id", ErrSignal)
	}
	head(e, 4, op)
	e.Uint(s.ID)
	e.PID(s.From)
	e.PID(s.To)
	return e.Err()
}

// watch writes {Op, From, ToPidOrName, Ref}.
func watch(e *etf.Encoder, op int64, s *transport.Signal) {
	head(e, 4, op)
	e.PID(s.From)
	pidOrName(e, s.To, s.Name)
	e.Ref(s.Ref)
}

// pidOrName writes the name if there is one: a monitor by name is answered by name.
func pidOrName(e *etf.Encoder, p banyan.PID, name banyan.Atom) {
	if name != "" {
		e.Atom(name)
		return
	}
	e.PID(p)
}

// spawn writes {29, ReqId, From, GroupLeader, {M, F, Arity}, Opts}.
func spawn(e *etf.Encoder, s *transport.Signal) error {
	req := s.Spawn
	if req == nil || len(req.Args) > 255 {
		return fmt.Errorf("%w: a spawn of nothing, or with over 255 arguments", ErrSignal)
	}
	leader := req.GroupLeader
	if leader.IsZero() {
		leader = s.From
	}
	head(e, 6, opSpawnRequest)
	e.Ref(s.Ref)
	e.PID(s.From)
	e.PID(leader)
	e.Tuple(3)
	e.Atom(req.Module)
	e.Atom(req.Function)
	e.Int(int64(len(req.Args)))
	n := 0
	for _, set := range []bool{req.Link, req.Monitor, s.Name != ""} {
		if set {
			n++
		}
	}
	if n > 0 {
		e.List(n)
	}
	if req.Link {
		e.Atom("link")
	}
	if req.Monitor {
		e.Atom("monitor")
	}
	if s.Name != "" {
		e.Tuple(2)
		e.Atom(nameOption)
		e.Atom(s.Name)
	}
	e.Nil()
	return e.Err()
}

// spawnReply writes {31, Ref, To, Flags, PidOrAtom}.
func spawnReply(e *etf.Encoder, s *transport.Signal) Payload {
	var flags int64
	payload := NoPayload
	if s.Err != "" && s.Reason != nil {
		flags, payload = spawnReason, Reason
	}
	if s.Linked {
		flags |= spawnLinked
	}
	if s.Monitored {
		flags |= spawnMonitored
	}
	head(e, 5, opSpawnReply)
	e.Ref(s.Ref)
	e.PID(s.To)
	e.Int(flags)
	pidOrName(e, s.From, s.Err)
	return payload
}
