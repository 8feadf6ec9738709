// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/alarmhook"
)

// obstacleAlarm is how long a node must have been unable to start keys before that is an alarm.
const obstacleAlarm = warnAfter * tickInterval

// readings returns the alarms of all rosters of a node.
func (all *directories) readings() (list []alarmhook.Reading) {
	for name, d := range all.byName.Range {
		list = append(list, d.(*directory).readings("roster "+name.(string))...)
	}
	return list
}

func (d *directory) readings(on string) (list []alarmhook.Reading) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.agent.IsZero() {
		return nil
	}
	intended := d.obstacle == errAllDraining || d.obstacle == errStopped
	if d.obstacle != nil && !intended && time.Since(d.obstacleSince) >= obstacleAlarm {
		list = append(list, alarmhook.Reading{
			Kind:   "roster is blocked",
			On:     on,
			Over:   true,
			Text:   d.obstacle.Error(),
			Advice: "This node starts no keys, and stops its own if it is cut off. Check the nodes that it names.",
		})
	}
	var first string
	for key := range d.failing {
		if first == "" || key < first {
			first = key
		}
	}
	if first != "" {
		list = append(list, alarmhook.Reading{
			Kind:   "keys keep failing",
			On:     on,
			Over:   true,
			Text:   fmt.Sprintf("%d keys are not running; %.100q has failed %s", len(d.failing), first, d.keys[first].failure),
			Advice: "They are restarted with exponential backoff. Fix the cause, or remove the keys.",
		})
	}
	return list
}
