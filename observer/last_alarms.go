// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

// lastAlarms keeps the alarms of a node on the pages while it gives no answer. A slow node misses its time now and
// then, and its alarms say why.
type lastAlarms struct {
	mu sync.Mutex
	of map[banyan.Atom]toldAlarms
}

type toldAlarms struct {
	at   time.Time
	list []sysmon.Alarm
}

// keepAlarms is for how long that is done.
const keepAlarms = time.Minute

// complete notes the alarms of an answer of all nodes, and adds the last ones of those that were silent.
func (l *lastAlarms) complete(e *ops.Events, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.of, func(node banyan.Atom, told toldAlarms) bool {
		silent := slices.ContainsFunc(e.Silent, func(f ops.Failure) bool { return f.Node == node })
		return !silent || now.Sub(told.at) > keepAlarms
	})
	var old []sysmon.Alarm
	for _, node := range slices.Sorted(maps.Keys(l.of)) {
		for _, a := range l.of[node].list {
			a.Text += " (as of " + age(now.Sub(l.of[node].at)) + " ago: the node is not responding)"
			old = append(old, a)
		}
	}
	if l.of == nil {
		l.of = map[banyan.Atom]toldAlarms{}
	}
	for _, a := range e.Alarms {
		l.of[a.Node] = toldAlarms{now, append(l.of[a.Node].list, a)}
	}
	e.Alarms = append(e.Alarms, old...)
	coldsort.Stable(e.Alarms, func(a, b sysmon.Alarm) int { return a.Since.Compare(b.Since) })
}
