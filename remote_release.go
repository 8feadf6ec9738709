// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/transport"
)

// From OTP 26 on, the answer to the system message get_state is {ok, State}. Before, and between Banyan nodes, it is
// the bare state. The handshake does not tell the releases apart, so a peer is asked when that first matters.
const (
	firstWrappingRelease = 26
	releaseTimeout       = 2 * time.Second
)

// wrapsState reports whether the peer uses {ok, State}. It may wait for the peer.
func (l *remoteNode) wrapsState(ctx context.Context) bool {
	if !l.banyan.Load() && l.release.Load() == 0 {
		ctx, cancel := context.WithTimeout(NoConnect(ctx), releaseTimeout)
		defer cancel()
		args := []any{Atom("release"), Atom("erlang"), Atom("system_info"), []Atom{"otp_release"}}
		if reason, err := (internals{}).RunAt(ctx, l.name, "erpc", "execute_call", args); err == nil {
			l.release.Store(l.n.releaseIn(reason))
		}
	}
	return l.release.Load() >= firstWrappingRelease
}

// releaseIn reads the exit reason {release, return, "29"}. It returns -1 for any other.
func (n *Node) releaseIn(reason error) int32 {
	var text string
	if e, ok := errors.AsType[*TermError](reason); ok {
		if t, _ := e.Term.(term.Tuple); len(t) == 3 && n.FromTerm(t[2], &text) == nil {
			if release, err := strconv.ParseInt(text, 10, 16); err == nil && release > 0 {
				return int32(release)
			}
		}
	}
	return -1
}

// unwrapState returns the state in a node's answer to get_state.
func (n *Node) unwrapState(ctx context.Context, node Atom, answer any) any {
	if t, _ := answer.(term.Tuple); len(t) == 2 {
		if ok, _ := t[0].(Atom); ok == "ok" {
			if l := n.remotes.get(node); l != nil && l.wrapsState(ctx) {
				return t[1]
			}
		}
	}
	return answer
}

// answerState has deliver queue a get_state of the peer, with the answer that the peer expects.
func (l *remoteNode) answerState(req *transport.SystemRequest, deliver func(*transport.SystemRequest)) {
	run := func() {
		if !l.wrapsState(l.n.Context(context.Background())) {
			deliver(req)
			return
		}
		deliver(&transport.SystemRequest{Op: req.Op, Answer: func(st transport.ServerStatus) any {
			return term.Tuple{Atom("ok"), req.Answer(st)}
		}})
	}
	switch {
	case l.banyan.Load() || l.release.Load() != 0:
		run()
	case l.askingRelease.Add(1) <= maxSystems: // the reader must not wait
		l.n.goroutines.start(func() {
			defer l.askingRelease.Add(-1)
			run()
		})
	default: // the asker times out
		l.askingRelease.Add(-1)
	}
}
