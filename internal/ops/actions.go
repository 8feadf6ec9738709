// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/sysmon"
)

// Action is an operation that an operator can apply to a process or a node.
type Action string

// Actions on a process, for [View.Act].
const (
	// Exit sends the exit signal shutdown. The process cleans up and exits, unless it traps exits.
	Exit Action = "exit"
	// Kill terminates the process immediately.
	Kill Action = "kill"
	// Suspend stops a server from handling messages until Resume.
	Suspend Action = "suspend"
	// Resume lets a suspended server handle messages again.
	Resume Action = "resume"
)

// Act applies an action to a process. by names the operator. The action is logged on the process's node, and recorded
// as an event of that node's monitor. Act returns [ErrNoProcess] if the process has exited.
func (v View) Act(ctx context.Context, pid banyan.PID, do Action, by string) error {
	_, err := put[banyan.Atom](ctx, v, actQuery{pid, do, by})
	return err
}

type actQuery struct {
	PID banyan.PID
	Do  Action
	By  string
}

func (q actQuery) whom() banyan.Atom       { return q.PID.Node }
func (q actQuery) at(banyan.Atom) actQuery { return q }

// Call does it.
func (q actQuery) Call(s *inspector, self *banyan.Self) (banyan.Atom, error) {
	if q.PID.Node == "" {
		return "", errNoPID
	}
	return answer(s, self, q, func([]part[banyan.Atom]) banyan.Atom { return "" })
}

var (
	errSuspendInspector = errors.New("this process serves the node's introspection requests, so it could not be resumed")
	errPlain            = errors.New("not a server: a plain process cannot be suspended or resumed")
)

func (q actQuery) here(ctx context.Context, s *inspector) (banyan.Atom, error) {
	i, ok := s.node.Info(q.PID)
	if !ok {
		return "", fmt.Errorf("%s: %w: it has exited", q.PID, ErrNoProcess)
	}
	var err error
	switch q.Do {
	case Exit:
		err = banyan.SendExit(ctx, q.PID, banyan.ErrShutdown)
	case Kill:
		err = banyan.SendExit(ctx, q.PID, banyan.ErrKill)
	case Suspend:
		if slices.Contains(i.Names, inspectorName) {
			err = errSuspendInspector
		} else {
			err = banyan.Suspend(ctx, q.PID)
		}
	case Resume:
		err = banyan.Resume(ctx, q.PID)
	default:
		err = fmt.Errorf("%q: %w", q.Do, ErrCannotTell)
	}
	if errors.Is(err, banyan.ErrNotUnderstood) { // who asks would take that for another version
		err = errPlain
	}
	who := i.Label
	if len(i.Names) > 0 {
		who = string(i.Names[0])
	}
	text := fmt.Sprintf("%s of %s (%s %s) by %s", q.Do, who, i.Kind, q.PID, clip.Prefix(q.By, 100))
	s.note(sysmon.Event{On: who, PID: q.PID, Text: text}, err)
	return "ok", err
}

// note logs what somebody did by hand, or that it failed.
func (s *inspector) note(e sysmon.Event, err error) {
	e.What = sysmon.Action
	if err != nil {
		e.Text += " failed: " + err.Error()
	}
	if m := sysmon.Of(s.node); m != nil {
		m.Note(e)
	} else {
		s.node.Logger().Warn("event recorded", "text", e.Text, "event", string(e.What), "on", e.On)
	}
}

// Actions on a node, for [View.ActOnNode].
const (
	// Drain takes a node out of service: it receives no new work, and finishes what it has. It remains a member.
	Drain Action = "drain"
	// Undrain returns a drained node to service.
	Undrain Action = "undrain"
)

// drainTime is how long a node may take to finish what it has. Then it says what it still waits for.
const drainTime = 15 * time.Minute

// ActOnNode applies [Drain] or [Undrain] to a node; "" is the queried node. by names the operator. The action is logged
// on that node, and recorded as an event of its monitor. ActOnNode does not wait for a drain to finish: the outcome is
// recorded as another event.
func (v View) ActOnNode(ctx context.Context, node banyan.Atom, do Action, by string) error {
	if node == "" { // if an answer is lost, the next node that is looked through must not take it for itself
		pid, err := v.Find(ctx, "", inspectorName)
		if err != nil {
			return err
		}
		node = pid.Node
	}
	_, err := put[banyan.Atom](ctx, v, nodeActQuery{node, do, by})
	return err
}

type nodeActQuery struct {
	Node banyan.Atom
	Do   Action
	By   string
}

func (q nodeActQuery) whom() banyan.Atom { return q.Node }
func (q nodeActQuery) at(node banyan.Atom) nodeActQuery {
	q.Node = node
	return q
}

// Call does it.
func (q nodeActQuery) Call(s *inspector, self *banyan.Self) (banyan.Atom, error) {
	if q.Node == "" {
		q.Node = s.node.Name()
	}
	return answer(s, self, q, func([]part[banyan.Atom]) banyan.Atom { return "" })
}

func (q nodeActQuery) here(ctx context.Context, s *inspector) (banyan.Atom, error) {
	c, name := clusterOf(s.node), string(s.node.Name())
	said := func(text string, err error) { s.note(sysmon.Event{On: name, Text: text}, err) }
	if c == nil {
		return "", fmt.Errorf("%s is not a cluster member", name)
	}
	text := fmt.Sprintf("%s of %s by %s", q.Do, name, clip.Prefix(q.By, 100))
	switch q.Do {
	case Drain:
		said(text, nil)
		go func() { // ends with the node, or after drainTime
			ctx, cancel := context.WithTimeout(s.node.Context(context.Background()), drainTime)
			defer cancel()
			if err := c.Drain(ctx); err != nil {
				said("drain of "+name, err)
			} else {
				said(name+" has finished draining", nil)
			}
		}()
	case Undrain:
		err := c.Undrain(ctx)
		said(text, err)
		return "ok", err
	default:
		return "", fmt.Errorf("%q: %w", q.Do, ErrCannotTell)
	}
	return "ok", nil
}

// Note logs an operator's action on a node; "" is the queried node. on names the
// subject of the action, and text describes it.
func (v View) Note(ctx context.Context, node banyan.Atom, on, text string) error {
	_, err := put[banyan.Atom](ctx, v, noteQuery{node, on, text})
	return err
}

type noteQuery struct {
	Node     banyan.Atom
	On, Text string
}

func (q noteQuery) whom() banyan.Atom { return q.Node }
func (q noteQuery) at(node banyan.Atom) noteQuery {
	q.Node = node
	return q
}

// Call notes it.
func (q noteQuery) Call(s *inspector, self *banyan.Self) (banyan.Atom, error) {
	if q.Node == "" {
		q.Node = s.node.Name()
	}
	return answer(s, self, q, func([]part[banyan.Atom]) banyan.Atom { return "" })
}

func (q noteQuery) here(_ context.Context, s *inspector) (banyan.Atom, error) {
	s.note(sysmon.Event{On: clip.Prefix(q.On, 200), Text: clip.Prefix(q.Text, 500)}, nil)
	return "ok", nil
}
