// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/sysmon"
)

// Detail describes one process in full. It is the result of [View.Process].
type Detail struct {
	Process
	Names       []banyan.Atom
	GroupLeader banyan.PID
	Trapping    bool // whether exit signals arrive as messages
	Owed        int  // deferred calls that it has not answered yet
	Active      time.Time
	Links       []banyan.PID
	Watches     []procinfo.Watch // the processes that it monitors
	WatchedBy   []banyan.PID
	Timers      []procinfo.TimerInfo
	// Known holds the names of its parent and of the linked, monitored and monitoring processes, if they are on the
	// same node.
	Known []Known
	// More is the number of names, links and monitors that were omitted. Each list holds at most 100.
	More int

	// State is the server's state as text; see [WithState]. NoState is the reason why it is missing. Without
	// WithState, State is the current state of a statem.Machine.
	State, NoState string
	// Mailbox lists the types of the first waiting messages.
	Mailbox []banyan.Queued
	// Stack is the stack trace; see [WithStack]. It is empty if the process is idle.
	Stack string
	// NoStack is the reason why [WithCheapStack] captured no stack.
	NoStack string
	// Crashes lists up to five recent crashes of the same supervised child or registered name, newest first.
	Crashes []procinfo.Crash
	// Alarms lists the active alarms about the process.
	Alarms []sysmon.Alarm
}

// Known pairs a process with a display name: its registered name, its label or its type.
type Known struct {
	PID  banyan.PID
	Name string
}

// Called returns the display name of a related process from d.Known, or "" if it is not listed.
func (d Detail) Called(pid banyan.PID) string {
	for _, k := range d.Known {
		if k.PID == pid {
			return k.Name
		}
	}
	return ""
}

// Aspect selects details of a process that are expensive to collect, or may be sensitive.
type Aspect uint8

// The aspects of [View.Process]. Combine them with |.
const (
	// WithState requests the server's state. The request waits in its mailbox like any other message.
	WithState Aspect = 1 << iota
	// WithStack captures the stack, which briefly stops the world.
	WithStack
	// WithCheapStack is like WithStack, but captures nothing if the program has many goroutines, because the pause
	// grows with their number. Use it when polling.
	WithCheapStack
)

// fewGoroutines take some milliseconds to print.
const fewGoroutines = 1000

// ErrNoProcess is returned when a process does not exist or has exited.
var ErrNoProcess = banyan.ErrNoProcess

// errNoPID is for a pid without a node, as the zero one. To answer, no node means all of them.
var errNoPID = fmt.Errorf("%w: the pid is empty", ErrNoProcess)

// Process returns the details of one process, including the given aspects. It returns [ErrNoProcess] if the process has
// exited.
func (v View) Process(ctx context.Context, pid banyan.PID, aspects Aspect) (Detail, error) {
	return put[Detail](ctx, v, processQuery{PID: pid, Aspects: aspects, AtOnce: atOnce(ctx)})
}

// ProcessNamed is like View.Process. But if pid is not alive, it describes the process on pid's node that has the name,
// or that is the child of that name. If none runs, and one has crashed recently, the result has an empty Status, and
// only the crashes. pid may consist of its node alone.
func (v View) ProcessNamed(ctx context.Context, pid banyan.PID, name string, aspects Aspect) (Detail, error) {
	return put[Detail](ctx, v, processQuery{PID: pid, Name: name, Aspects: aspects, AtOnce: atOnce(ctx)})
}

// Find returns the process that is registered under a name on a node, or [ErrNoProcess]; "" is the queried node.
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
	Name    string `etf:",omitempty"` // see ProcessNamed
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

const maxCrashes = 5

func (q processQuery) here(ctx context.Context, s *inspector) (Detail, error) {
	d, err := q.describe(ctx, s)
	if q.Name == "" || !errors.Is(err, ErrNoProcess) {
		return d, err
	}
	crashes := slices.DeleteFunc(friend.Of[banyan.Node]().Crashes(s.node), func(c procinfo.Crash) bool { return !isCalled(q.Name, c.Name, c.Label) })
	var last procinfo.Crash // of q.PID, or else the latest; zero if there is none
	if i := slices.IndexFunc(crashes, func(c procinfo.Crash) bool { return c.PID == q.PID }); i >= 0 {
		last = crashes[i]
	} else if len(crashes) > 0 {
		last = crashes[len(crashes)-1]
	}
	crashes = slices.DeleteFunc(crashes, func(c procinfo.Crash) bool { return c.Kind != last.Kind })
	var named []banyan.PID
	friend.Of[banyan.Node]().Samples(s.node, func(x *procinfo.Sample) bool {
		if isCalled(q.Name, x.Name, "") || isCalled(q.Name, "", x.Label) && mayReplace(x, last) {
			named = append(named, x.PID)
		}
		return len(named) < 2
	})
	if len(named) == 1 {
		successor := q
		successor.PID = named[0]
		if d, err := successor.describe(ctx, s); !errors.Is(err, ErrNoProcess) {
			return d, err
		}
	}
	if len(named) > 1 || len(crashes) == 0 {
		return Detail{}, err
	}
	last = crashes[len(crashes)-1]
	d = Detail{Process: Process{PID: last.PID, Name: q.Name, Kind: last.Kind}}
	for _, c := range slices.Backward(crashes[max(len(crashes)-maxCrashes, 0):]) {
		d.Crashes = append(d.Crashes, sendableCrash(c))
	}
	return d, nil
}

// mayReplace reports whether a child can be the restart of one with its label, whose crash may be zero. The children of
// different supervisors and rosters may have the same label.
func mayReplace(child *procinfo.Sample, crash procinfo.Crash) bool {
	if crash.PID.IsZero() {
		return child.Restarts > 0
	}
	const plainKind = "process"
	return (child.Kind == crash.Kind || child.Plain && crash.Kind == plainKind) && !child.Started.Before(crash.At)
}

// isCalled reports whether a process with a registered name and a label is shown under name.
func isCalled(name string, registered banyan.Atom, label string) bool {
	return clip.Prefix(string(registered), maxName) == name || clip.Prefix(label, maxName) == name
}

func sendableCrash(c procinfo.Crash) procinfo.Crash {
	c.Name, c.Label = sendable(c.Name), clip.Prefix(c.Label, maxName)
	return c
}

func (q processQuery) describe(ctx context.Context, s *inspector) (d Detail, err error) {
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
	rel, _ := friend.Of[banyan.Node]().Detail(s.node, q.PID)
	d.GroupLeader = rel.GroupLeader
	d.Links, d.Watches, d.WatchedBy = bounded(&d, i.Links), bounded(&d, rel.Watches), bounded(&d, rel.WatchedBy)
	for k, w := range d.Watches {
		d.Watches[k].Name = sendable(w.Name)
	}
	d.Known = known(s.node, d)
	d.Timers = rel.Timers
	coldsort.Sort(d.Timers, func(a, b procinfo.TimerInfo) int { return cmp.Compare(a.In, b.In) })
	d.Mailbox = s.node.Mailbox(q.PID, maxMailbox)
	switch n := runtime.NumGoroutine(); {
	case d.Status == "idle" || q.Aspects&(WithStack|WithCheapStack) == 0:
	case q.Aspects&WithStack == 0 && n > fewGoroutines:
		d.NoStack = fmt.Sprintf("capturing the stack pauses the node while Go dumps all %d goroutines", n)
	default:
		d.Stack = clip.Prefix(s.node.Stack(q.PID), maxStack)
	}
	if q.Aspects&WithState != 0 && rel.SystemMessages >= maxUnanswered {
		d.NoState = "the process is busy, and earlier state requests are still pending"
	} else if q.Aspects&WithState != 0 {
		d.State, d.NoState = s.state(ctx, q.PID)
	} else if shown := friend.Of[banyan.Node]().ShownState(s.node, q.PID); shown != nil {
		// It stays empty if a String method does not return.
		d.State, _ = inTime(ctx, &s.overdue, q.PID, NodeTimeout, func() (string, error) { return clip.Prefix(shown(), maxName), nil })
	}
	for _, c := range slices.Backward(friend.Of[banyan.Node]().Crashes(s.node)) {
		if c.PID != q.PID && (c.Name != "" && slices.Contains(i.Names, c.Name) || c.Label != "" && c.Label == i.Label && c.Kind == i.Kind) && len(d.Crashes) < maxCrashes {
			d.Crashes = append(d.Crashes, sendableCrash(c))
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
		return "", clip.Prefix(why(err), maxSentence)
	}
	text, err = inTime(ctx, &s.overdue, pid, NodeTimeout, func() (string, error) { return Text(state), nil })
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
		list = append(list, Known{pid, clip.Prefix(name, 200)})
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
