// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"cmp"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// core decides which alarms are set. It has no clock and no effects.
type core struct {
	node   banyan.Atom
	active map[subject]*active
}

// subject is what an alarm is told apart by.
type subject struct {
	kind Kind
	on   string
}

type active struct {
	Alarm
	last time.Time // when there was a reading last
}

const (
	// maxAlarms bounds those that are set at once. Beyond it only the first of a kind is set, up to as many again: a
	// flood of one trouble must not hide another.
	maxAlarms = 200
	// calm is for how long nothing must have been read before an alarm is cleared.
	calm = 4 * time.Second
)

// step takes the readings of a moment.
func (c *core) step(now time.Time, list []Reading) (set, cleared []Alarm) {
	kinds := map[Kind]bool{}
	for k := range c.active {
		kinds[k.kind] = true
	}
	over := map[subject]bool{}
	for _, r := range list {
		k := subject{r.Kind, r.On}
		a := c.active[k]
		if a == nil {
			if !r.Over || len(c.active) >= maxAlarms && kinds[r.Kind] || len(c.active) >= 2*maxAlarms {
				continue
			}
			a = &active{Alarm: Alarm{Kind: r.Kind, Node: c.node, On: r.On, Since: now}}
			if r.evidence != nil {
				a.Evidence = r.evidence()
			}
			c.active[k], kinds[r.Kind] = a, true
			a.Text, a.Advice, a.PID = r.Text, r.Advice, r.PID
			set = append(set, a.Alarm)
		}
		if r.Over || !over[k] { // of several with one name, the alarm tells of one that is beyond the limit
			a.Text = r.Text
			a.Advice = r.Advice
			a.PID = r.PID
			a.last = now
			over[k] = r.Over
		}
	}
	for k, a := range c.active {
		if now.Sub(a.last) >= calm-jitter {
			delete(c.active, k)
			cleared = append(cleared, a.Alarm)
		}
	}
	return set, cleared
}

// alarms are those that are set, the oldest first.
func (c *core) alarms() []Alarm {
	list := make([]Alarm, 0, len(c.active))
	for _, a := range c.active {
		list = append(list, a.Alarm)
	}
	coldsort.Sort(list, func(a, b Alarm) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.On, b.On))
	})
	return list
}
