// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// inspectorName is the registered name of the process that answers, and that of its constructor.
const inspectorName banyan.Atom = "banyan_introspect"

// inspector answers for its node, and asks others. It ends when nobody asks for a while.
type inspector struct {
	node    *banyan.Node
	rates   rates
	traffic traffic
	overdue overdue
	quiet   bool
	working atomic.Int32 // questions that are being answered
}

const (
	maxWorking = 64
	linger     = 30 * time.Second
)

func newInspector(_ context.Context, self *banyan.Self) (*inspector, error) {
	if err := self.Node().Register(inspectorName, self.PID()); err != nil {
		return nil, banyan.ErrNormal // another question has started one: no crash
	}
	self.Every(linger, tick{})
	return &inspector{node: self.Node()}, nil
}

type tick struct{}

// Info ends it when nobody has asked for long.
func (s *inspector) Info(self *banyan.Self, m any) error {
	if _, ok := m.(tick); ok {
		if s.quiet && s.working.Load() == 0 {
			self.Stop(nil)
		}
		s.quiet = true
	}
	return nil
}

// question can be put to one node or to all.
type question[Q, R any] interface {
	banyan.Query[*inspector, R]
	// whom is the node that is meant, "" for all. at is the same question for one node.
	whom() banyan.Atom
	at(node banyan.Atom) Q
	// here answers it for the inspector's own node.
	here(ctx context.Context, s *inspector) (R, error)
}

// part is a node's answer.
type part[R any] struct {
	node  banyan.Atom
	value R
	err   error
	took  time.Duration
}

// answer answers a question beside the inspector's turn: here, on another node, or on all and joined.
func answer[Q question[Q, R], R any](s *inspector, self *banyan.Self, q Q, join func([]part[R]) R) (zero R, err error) {
	s.quiet = false
	if s.working.Add(1) > maxWorking {
		s.working.Add(-1)
		return zero, ErrBusy
	}
	end := time.Now().Add(5*time.Second + lastsOf(q)) // of a question from another node the deadline is not known
	if t, ok := self.Deadline(); ok {
		end = t
	}
	later := banyan.Defer[R](self) // last: the call is not self's any more
	go func() {                    // ends with its context
		defer s.working.Add(-1)
		ctx, cancel := context.WithDeadline(s.node.Context(context.Background()), end)
		defer cancel()
		var r R
		var err error
		if p := guard.Call(func() {
			switch node := q.whom(); {
			case node == s.node.Name():
				r, err = q.here(ctx, s)
			case node != "":
				r, err = ask[R](ctx, node, q)
			default:
				r = join(askAll(ctx, s, q, selected(q, s.others(ctx))))
			}
		}); p != nil {
			err = fmt.Errorf("panic: %s", p.Value)
		}
		if err != nil {
			_ = later.Fail(err) // who asked may have gone
		} else {
			_ = later.Reply(r)
		}
	}()
	return zero, nil
}

// selective is a question for some of the nodes.
type selective interface{ selects(banyan.Atom) bool }

func selected[Q any](q Q, nodes []banyan.Atom) []banyan.Atom {
	if some, ok := any(q).(selective); ok { //lint:any a type assertion
		return slices.DeleteFunc(nodes, func(node banyan.Atom) bool { return !some.selects(node) })
	}
	return nodes
}

// askAll asks this node and the others at once. Each has its time, and what it answers stands at its place.
func askAll[Q question[Q, R], R any](ctx context.Context, s *inspector, q Q, nodes []banyan.Atom) []part[R] {
	list := make([]part[R], len(nodes))
	done := make(chan struct{}, len(nodes))
	lasts := lastsOf(q)
	wait, longest := lasts+NodeTimeout, lasts+3*NodeTimeout
	if t, ok := ctx.Deadline(); ok {
		longest = lasts + (time.Until(t)-lasts)*3/4
		wait = min(wait, longest)
	}
	for i, node := range nodes {
		go func() {
			defer func() { done <- struct{}{} }()
			ctx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			began := time.Now()
			p := &list[i]
			p.node = node
			var value R
			var err error
			ended := guard.Go(func() {
				if node == s.node.Name() {
					value, err = q.at(node).here(ctx, s)
				} else {
					value, err = ask[R](ctx, node, q.at(node))
				}
			})
			select {
			case e := <-ended:
				p.value, p.err = value, err
				if e != nil {
					p.err = fmt.Errorf("panic: %s", e.Value)
				}
			case <-time.After(longest): // not all that the own node does ends with ctx
				p.err = banyan.ErrTimeout
			}
			p.took = time.Since(began)
		}()
	}
	for range nodes {
		<-done
	}
	return list
}

// failures are the nodes that gave no answer.
func failures[R any](parts []part[R]) (list []Failure) {
	for _, p := range parts {
		if p.err != nil {
			list = append(list, Failure{p.node, why(p.err)})
		}
	}
	return list
}

const cannotBeAsked = "the node runs another version, or was started without boot, service or cluster.Start"

// why says it in words for an operator.
func why(err error) string {
	switch {
	case errors.Is(err, ErrCannotTell):
		return cannotBeAsked
	case errors.Is(err, banyan.ErrNotUnderstood):
		return "the node runs another version"
	case errors.Is(err, banyan.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "request timed out"
	case errors.Is(err, banyan.ErrNoConnection):
		return "node is unreachable"
	}
	return err.Error()
}
