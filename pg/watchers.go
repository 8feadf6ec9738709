// SPDX-License-Identifier: Apache-2.0

package pg

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Event is the message that those get who asked by Monitor or MonitorAll: processes that joined a group, or left it.
type Event struct {
	// Monitor is the subscription.
	Monitor banyan.Reference
	// Group is the name, as a term.
	Group any
	// Joined tells joins from leaves.
	Joined bool
	// PIDs are the processes, one time for each join or leave. Without any the event says only that some were missed.
	PIDs []banyan.PID
	// Missed counts events before this one that did not fit into the mailbox: ask for the members anew.
	Missed int
}

// watcher is one subscription.
type watcher struct {
	who    banyan.PID
	group  key
	all    bool
	try    uint64 // see monitorCall
	missed int
}

type watchers struct {
	by     map[banyan.Reference]*watcher
	groups map[key]map[banyan.Reference]*watcher
	all    map[banyan.Reference]*watcher
	behind map[banyan.Reference]*watcher // those that have missed something, and do not know
	tries  map[uint64]banyan.Reference   // by watcher.try
}

func newWatchers() watchers {
	return watchers{map[banyan.Reference]*watcher{}, map[key]map[banyan.Reference]*watcher{}, map[banyan.Reference]*watcher{},
		map[banyan.Reference]*watcher{}, map[uint64]banyan.Reference{}}
}

func (w *watchers) owes() bool { return len(w.behind) > 0 }

// remind tells those that have missed something so, if they have room now: no other event may come.
func (w *watchers) remind(self *banyan.Self) {
	for ref, one := range w.behind {
		ev := Event{Monitor: ref, Missed: one.missed}
		if !one.all {
			ev.Group = one.group.term()
		}
		w.send(self, ref, one, ev)
	}
}

func (w *watchers) add(ref banyan.Reference, m monitorCall) {
	one := &watcher{who: m.who, group: m.group, all: m.all, try: m.try}
	w.by[ref] = one
	w.tries[m.try] = ref
	if m.all {
		w.all[ref] = one
		return
	}
	if w.groups[m.group] == nil {
		w.groups[m.group] = map[banyan.Reference]*watcher{}
	}
	w.groups[m.group][ref] = one
}

// drop ends a subscription; false if there is none.
func (w *watchers) drop(ref banyan.Reference) bool {
	one := w.by[ref]
	if one == nil {
		return false
	}
	delete(w.by, ref)
	delete(w.tries, one.try)
	delete(w.all, ref)
	delete(w.behind, ref)
	if m := w.groups[one.group]; !one.all && m != nil {
		if delete(m, ref); len(m) == 0 {
			delete(w.groups, one.group)
		}
	}
	return true
}

func (w *watchers) announce(self *banyan.Self, e effect) {
	if len(w.by) == 0 {
		return
	}
	for ref, one := range w.all {
		w.tell(self, ref, one, e)
	}
	for ref, one := range w.groups[e.group] {
		w.tell(self, ref, one, e)
	}
}

func (w *watchers) tell(self *banyan.Self, ref banyan.Reference, one *watcher, e effect) {
	if !w.send(self, ref, one, Event{Monitor: ref, Group: e.group.term(), Joined: e.joined, PIDs: e.pids, Missed: one.missed}) {
		one.missed++
	}
}

// send reports whether an event is in the mailbox of its watcher.
func (w *watchers) send(self *banyan.Self, ref banyan.Reference, one *watcher, ev Event) bool {
	if err := banyan.Send(banyan.NoWait(self), one.who, ev); err != nil {
		if w.behind[ref] == nil {
			w.behind[ref] = one
			logqueue.Of(self.Node()).Warn("pg: an event does not fit into the mailbox of its watcher", "pid", one.who.String(), "error", err)
		}
		return false
	}
	one.missed = 0
	delete(w.behind, ref)
	return true
}
