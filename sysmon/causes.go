// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"fmt"
	"slices"
)

// One fault shows in many readings. These functions leave one alarm for it.

// maxAlike is how many processes of one type get an alarm each for the same symptom.
const maxAlike = 3

// groupAlike replaces the readings of many processes of one type with one about the type.
func groupAlike(list []Reading) []Reading {
	over := map[subject]int{}
	for _, r := range list {
		if r.processType != "" && r.Over {
			over[subject{r.Kind, r.processType}]++
		}
	}
	grouped := map[subject]bool{}
	kept := list[:0]
	for _, r := range list {
		group := subject{r.Kind, r.processType}
		switch {
		case over[group] <= maxAlike:
			kept = append(kept, r)
		case r.Over && !grouped[group]:
			grouped[group] = true
			r.On = r.processType
			r.Text = fmt.Sprintf("%d processes of the type %s are affected. For example, %s", over[group], r.processType, r.Text)
			kept = append(kept, r)
		}
	}
	return kept
}

// ofSlowNode are the alarms that a shortage of CPU causes. Their advice would lead away from it.
var ofSlowNode = []Kind{BusyLink, SilentLink, Flapping, LostMessages}

// deferToSlowNode sets no such alarm while the node is slow. One that is set already stays.
func deferToSlowNode(list []Reading) {
	if !slices.ContainsFunc(list, func(r Reading) bool { return r.Kind == SlowNode && r.Over }) {
		return
	}
	for i, r := range list {
		if slices.Contains(ofSlowNode, r.Kind) {
			list[i].Over = false
		}
	}
}
