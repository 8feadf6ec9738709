// SPDX-License-Identifier: Apache-2.0

package banyan

import "time"

// ProcessDetail is what is known of one process beyond ProcessInfo.
type ProcessDetail struct {
	// Watches are the processes that it monitors.
	Watches []Watch
	// WatchedBy are the processes that monitor it.
	WatchedBy []PID
	// GroupLeader takes its output; zero if it has none.
	GroupLeader PID
	// Timers are those that are to send it something, at most 100 of them.
	Timers []TimerInfo
	// SystemMessages is how many of those of Inspect, Suspend and the like wait for it.
	SystemMessages int
}

// TimerInfo is a timer of a process.
type TimerInfo struct {
	Message string        // its type; "a note" for CastAfter
	Every   time.Duration // 0: once
	In      time.Duration // until it fires; 0: the process has yet to take the last tick
}

// maxTimers bounds how many are listed.
const maxTimers = 100

func (t *Timer) info(now int64) TimerInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := TimerInfo{Message: "a note", Every: t.every, In: time.Duration(max(t.due-now, 0))}
	if t.typed == nil {
		i.Message = typeString(t.m)
	}
	return i
}

// Watch is whom a monitor watches: a process, or whoever had a name on a node.
type Watch struct {
	PID        PID
	Name, Node Atom // set if it watches by name
}

// Detail reads what one process is tied to.
func (n *Node) Detail(pid PID) (d ProcessDetail, ok bool) {
	p := n.procs.get(pid)
	if p == nil {
		return ProcessDetail{}, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return ProcessDetail{}, true
	}
	d.GroupLeader, d.SystemMessages = p.ext.leader(), p.ext.systems
	for _, w := range p.ext.monitors {
		if w.name != "" {
			d.Watches = append(d.Watches, Watch{Name: w.name, Node: w.pid.Node})
		} else {
			d.Watches = append(d.Watches, Watch{PID: w.pid})
		}
	}
	now := n.sched.Exact()
	for t := range p.ext.timers {
		if len(d.Timers) < maxTimers {
			d.Timers = append(d.Timers, t.info(now))
		}
	}
	for _, w := range p.ext.eachWatcher {
		d.WatchedBy = append(d.WatchedBy, w.pid)
	}
	return d, true
}
