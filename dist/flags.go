// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/control"
	"github.com/banyan-go/banyan/dist/internal/handshake"
	"github.com/banyan-go/banyan/internal/transport"
)

// ofErlang is what every Erlang node can do, and each Banyan node. C nodes (the library ei, and erl_call) cannot.
const ofErlang = handshake.SendSender | handshake.ExitPayload | handshake.Spawn | handshake.Alias |
	handshake.DistMonitor | handshake.DistMonitorName

// allForms is what they understand.
var allForms = control.Forms{Sender: true, Payload: true}

// kernelName is the process to which Banyan nodes send what only they understand, beginning with a greeting.
const kernelName banyan.Atom = "banyan"

// errNotAble: the peer announces that it cannot do that.
var errNotAble = errors.New("dist: not supported by the peer, which is not a full Erlang node")

// withoutFlags reports whether a signal may go to a peer that lacks flags. A C node takes the first message that
// comes for the answer to its own, so it is not greeted.
func (l *link) withoutFlags(s *transport.Signal) (send bool, err error) {
	need := handshake.Flags(0)
	switch s.Op {
	case transport.OpSendName:
		return s.Name != kernelName, nil
	case transport.OpMonitor, transport.OpDemonitor:
		need = handshake.DistMonitor
		if s.Name != "" {
			need |= handshake.DistMonitorName
		}
		return l.flags.Has(need), nil // the end of the link will tell
	case transport.OpSpawn:
		need = handshake.Spawn
	case transport.OpSendAlias:
		need = handshake.Alias
	}
	if !l.flags.Has(need) {
		return false, errNotAble
	}
	return true, nil
}
