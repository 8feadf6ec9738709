// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"fmt"
	"testing"
	"time"
)

// An alarm is set at the upper limit, stays between the two, and is cleared when it was quiet for some time.
func TestHysteresis(t *testing.T) {
	c := core{node: "a@b", active: map[subject]*active{}}
	at := time.Unix(1000, 0)
	steps := []struct {
		read string // "": nothing, "near": between the limits, "over": beyond the upper one
		want string
	}{
		{"near", ""}, {"over", "set"}, {"near", ""}, {"", ""}, {"", ""}, {"near", ""},
		{"", ""}, {"", ""}, {"", ""}, {"", "cleared"}, {"near", ""}, {"over", "set"},
	}
	for i, s := range steps {
		var list []Reading
		if s.read != "" {
			list = []Reading{{Kind: LongQueue, On: "cart", Over: s.read == "over"}}
		}
		set, cleared := c.step(at, list)
		got := ""
		if len(set) > 0 {
			got += "set"
		}
		if len(cleared) > 0 {
			got += "cleared"
		}
		if got != s.want {
			t.Errorf("second %d, %q: %q, want %q", i, s.read, got, s.want)
		}
		at = at.Add(time.Second)
	}
}

func TestAlarmsAreBounded(t *testing.T) {
	c := core{active: map[subject]*active{}}
	var list []Reading
	for i := range 3 * maxAlarms {
		list = append(list, Reading{Kind: LongQueue, On: fmt.Sprint(i), Over: true})
	}
	if set, _ := c.step(time.Unix(0, 0), list); len(set) != maxAlarms || len(c.alarms()) != maxAlarms {
		t.Errorf("%d are set", len(set))
	}
	if set, _ := c.step(time.Unix(1, 0), append(list, Reading{Kind: Memory, Over: true})); len(set) != 1 {
		t.Errorf("a flood of one kind hides another: %v", set)
	}
}
