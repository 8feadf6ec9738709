// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"time"

	"github.com/banyan-go/banyan/internal/procinfo"
)

// maxTimers bounds how many are listed.
const maxTimers = 100

func (t *Timer) info(now int64) procinfo.TimerInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := procinfo.TimerInfo{Message: "a note", Every: t.every, In: time.Duration(max(t.due-now, 0))}
	if t.typed == nil {
		i.Message = typeString(t.m)
	}
	return i
}

// Detail reads what one process is tied to.
func (internals) Detail(n *Node, pid PID) (d procinfo.ProcessDetail, ok bool) {
	p := n.procs.get(pid)
	if p == nil {
		return procinfo.ProcessDetail{}, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return procinfo.ProcessDetail{}, true
	}
	d.GroupLeader, d.SystemMessages = p.ext.leader(), p.ext.systems
	for _, w := range p.ext.monitors {
		if w.name != "" {
			d.Watches = append(d.Watches, procinfo.Watch{Name: w.name, Node: w.pid.Node})
		} else {
			d.Watches = append(d.Watches, procinfo.Watch{PID: w.pid})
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
