// SPDX-License-Identifier: Apache-2.0

package cluster

import "testing"

// A node passes on each report that is new to it. Nodes exchange the goodbyes of earlier lives for as long as they
// run, so these must not become new again.
func TestReportOfEarlierLifeIsNewOnce(t *testing.T) {
	const name = "a@h"
	c := newCore("me@h")
	for _, instance := range []uint64{1, 2} {
		c.alive(record{name: name, instance: instance, inc: Incarnation(instance), state: Up}, "addr", noon)
		if !c.report(name, instance, lastReport, Load{}) {
			t.Errorf("the first goodbye of life %d is not new", instance)
		}
		c.left(name, instance, noon)
	}
	c.alive(record{name: name, instance: 3, inc: 3, state: Up}, "addr", noon)
	if !c.report(name, 3, 1, Load{Processes: 7}) {
		t.Error("the first report of the current life is not new")
	}

	for _, instance := range []uint64{1, 2} {
		if c.report(name, instance, lastReport, Load{}) {
			t.Errorf("the goodbye of life %d is new again", instance)
		}
	}
	if m, _ := c.member(name); m.Instance != 3 || m.Load.Processes != 7 {
		t.Errorf("the member is life %d with %d processes, want life 3 with 7", m.Instance, m.Load.Processes)
	}
}
