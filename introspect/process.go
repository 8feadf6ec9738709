// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/sysmon"
)

// Detail is what can be known of one process.
type Detail struct {
	Process
	Names       []banyan.Atom
	GroupLeader banyan.PID
	Trapping    bool // exit signals become messages
	Owed        int  // calls that it has yet to answer
	Active      time.Time
	Links       []banyan.PID
	Watches     []banyan.Watch // whom it monitors
	WatchedBy   []banyan.PID
	Timers      []banyan.TimerInfo
	// Known are those of these processes that are on its node, and what they are called.
	Known []Known
	// More is how many names, links and monitors are left out: of each 100 are listed.
	More int

	// State is what its server holds, as text; see WithState. NoState says why it is missing. Without WithState, it is
	// the current state of a statem.Machine.
	State, NoState string
	// Mailbox are the first messages that wait, by type.
	Mailbox []banyan.Queued
	// Stack is where it is in its code; empty if it is idle.
	Stack string
	// NoStack says why WithCheapStack took none.
	NoStack string
	// Crashes are those that the node remembers of the child or the name that it is, the newest first.
	Crashes []banyan.Crash
	// Alarms are those about it.
	Alarms []sysmon.Alarm
}

// Known is a process and what people call it: its name, or its type.
type Known struct {
	PID  banyan.PID
	Name string
}

// Called is what a process is called that this one is tied to; "" if that is not known.
func (d Detail) Called(pid banyan.PID) string {
	for _, k := range d.Known {
		if k.PID == pid {
			return k.Name
		}
	}
	return ""
}

// Aspect is something about a process that costs more, or that not everybody may see.
type Aspect uint8

// The aspects. They can be joined with |.
const (
	// WithState asks the server for its state: the question waits in its mailbox, as other messages do.
	WithState Aspect = 1 << iota
	// WithStack takes its stack, for which Go stops the world for a moment.
	WithStack
	// WithCheapStack is WithStack if the program has few goroutines: the stop is longer for each of them. It is for
	// those who ask again and again.
	WithCheapStack
)

// fewGoroutines take some milliseconds to print.
const fewGoroutines = 1000

// ErrNoProcess says that there is no such process, or no more.
var ErrNoProcess = banyan.ErrNoProcess

// errNoPID is for a pid without a node, as the zero one. To answer, no node means all of them.
var errNoPID = fmt.Errorf("%w: the pid is empty", ErrNoProcess)

// Process asks for one process. ErrNoProcess: it has ended.
func (v View) Process(ctx context.Context, pid banyan.PID, aspects Aspect) (Detail, error) {
	return put[Detail](ctx, v, processQuery{pid, aspects, atOnce(ctx)})
}

// Find gives the process that is registered under a name on a node.
func (v View) Find(ctx context.Context, node, name banyan.Atom) (banyan.PID, error) {
	return put[banyan.PID](ctx, v, findQuery{node, name})
}

type findQuery struct{ Node, Name banyan.Atom }

func (q findQuery) whom() banyan.Atom { return q.Node }
func (q findQuery) at(node banyan.Atom) findQuery {
	q.Node = node
	return q
}

// Call answers.
func (q findQuery) Call(s *inspector, self *banyan.Self) (banyan.PID, error) {
	if q.Node == "" {
		q.Node = s.node.Name()
	}
	return answer(s, self, q, func([]part[banyan.PID]) banyan.PID { return banyan.PID{} })
}

func (q findQuery) here(_ context.Context, s *inspector) (banyan.PID, error) {
	pid, ok := s.node.Whereis(q.Name)
	if !ok {
		return pid, fmt.Errorf("%s on %s: %w", q.Name, s.node.Name(), ErrNoProcess)
	}
	return pid, nil
}

type processQuery struct {
	PID     banyan.PID
	Aspects Aspect
	AtOnce  bool
}

func (q processQuery) whom() banyan.Atom           { return q.PID.Node }
func (q processQuery) at(banyan.Atom) processQuery { return q }

// Call answers.
func (q processQuery) Call(s *inspector, self *banyan.Self) (Detail, error) {
	if q.PID.Node == "" {
		return Detail{}, errNoPID
	}
	return answer(s, self, q, func([]part[Detail]) Detail { return Detail{} })
}

// The bounds of what is told of a process.
const (
	maxRelated = 100
	// maxUnanswered bounds the questions that wait for a busy server: a page that is left open must not use up the room
	// that Suspend and Resume need.
	maxUnanswered = 3
	maxMailbox    = 50
	statePatient  = 200 * time.Millisecond
)

func (q processQuery) here(ctx context.Context, s *inspector) (d Detail, err error) {
	i, ok := s.node.Info(q.PID)
	if !ok {
		return d, fmt.Errorf("%s: %w: it has exited", q.PID, ErrNoProcess)
	}
	found := false
	s.rates.survey(ctx, s.node, wait.when(!q.AtOnce), func(r *row) { // for the rates
		if r.PID.ID == q.PID.ID && r.PID == q.PID {
			d.Process, found = processOf(r), true
		}
	})
	if !found {
		return d, fmt.Errorf("%s: %w: it has just exited", q.PID, ErrNoProcess)
	}
	if m := sysmon.Of(s.node); m != nil {
		d.Alarms = slices.DeleteFunc(alarmsOf(m), func(a sysmon.Alarm) bool { return a.PID != q.PID })
	}
	d.Trapping, d.Owed, d.Active = i.Trapping, i.Owed, i.Active
	for _, name := range bounded(&d, i.Names) {
		d.Names = append(d.Names, sendable(name))
	}
	rel, _ := s.node.Detail(q.PID)
	d.GroupLeader = rel.GroupLeader
	d.Links, d.Watches, d.WatchedBy = bounded(&d, i.Links), bounded(&d, rel.Watches), bounded(&d, rel.WatchedBy)
	for k, w := range d.Watches {
		d.Watches[k].Name = sendable(w.Name)
	}
	d.Known = known(s.node, d)
	d.Timers = rel.Timers
	coldsort.Sort(d.Timers, func(a, b banyan.TimerInfo) int { return cmp.Compare(a.In, b.In) })
	d.Mailbox = s.node.Mailbox(q.PID, maxMailbox)
	switch n := runtime.NumGoroutine(); {
	case d.Status == "idle" || q.Aspects&(WithStack|WithCheapStack) == 0:
	case q.Aspects&WithStack == 0 && n > fewGoroutines:
		d.NoStack = fmt.Sprintf("capturing the stack pauses the node while Go dumps all %d goroutines", n)
	default:
		d.Stack = clip(s.node.Stack(q.PID), maxStack)
	}
	if q.Aspects&WithState != 0 && rel.SystemMessages >= maxUnanswered {
		d.NoState = "the process is busy, and earlier state requests are still pending"
	} else if q.Aspects&WithState != 0 {
		d.State, d.NoState = s.state(ctx, q.PID)
	} else if shown := friend.Of[banyan.Node]().ShownState(s.node, q.PID); shown != nil {
		// It stays empty if a String method does not return.
		d.State, _ = inTime(ctx, &s.overdue, q.PID, Patience, func() (string, error) { return clip(shown(), maxName), nil })
	}
	for _, c := range slices.Backward(s.node.Crashes()) {
		if c.PID != q.PID && (c.Name != "" && slices.Contains(i.Names, c.Name) || c.Label != "" && c.Label == i.Label && c.Kind == i.Kind) && len(d.Crashes) < 5 {
			c.Name, c.Label = sendable(c.Name), clip(c.Label, maxName)
			d.Crashes = append(d.Crashes, c)
		}
	}
	return d, nil
}

// state is what a server holds, as text, or why that is missing.
func (s *inspector) state(ctx context.Context, pid banyan.PID) (text, missing string) {
	short, cancel := context.WithTimeout(ctx, statePatient)
	defer cancel()
	state, err := banyan.Inspect(short, pid)
	switch {
	case errors.Is(err, banyan.ErrNotUnderstood):
		return "", "a plain process has no inspectable state"
	case errors.Is(err, banyan.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "", "the process is busy, and did not respond within 0.2 s"
	case err != nil:
		return "", clip(why(err), maxSentence)
	}
	text, err = inTime(ctx, &s.overdue, pid, Patience, func() (string, error) { return Text(state), nil })
	if err != nil {
		return "", "the state cannot be printed: a String method does not return"
	}
	return text, ""
}

// known names whom a process is tied to.
func known(n *banyan.Node, d Detail) (list []Known) {
	pids := slices.Concat([]banyan.PID{d.Parent}, d.Links, d.WatchedBy)
	for _, w := range d.Watches {
		pids = append(pids, w.PID)
	}
	for i, pid := range pids {
		if slices.Contains(pids[:i], pid) {
			continue
		}
		x, ok := n.Info(pid)
		if !ok {
			continue // it has ended, or is on another node
		}
		name := cmp.Or(x.Label, supervising[x.Kind], x.Kind)
		if len(x.Names) > 0 {
			name = string(x.Names[0])
		}
		list = append(list, Known{pid, clip(name, 200)})
	}
	return list
}

func bounded[T any](d *Detail, list []T) []T {
	if len(list) > maxRelated {
		d.More += len(list) - maxRelated
		return list[:maxRelated]
	}
	return list
}
