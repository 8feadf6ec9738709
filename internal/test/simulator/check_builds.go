// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"
)

// otherBuild is the alarm for work that meets a message, job type or kind which a node does not know.
const otherBuild = "work waits for another build"

// onlyBuildsDiffer is unharmed, except that some nodes may lack declarations or messages.
func (h *history) onlyBuildsDiffer(from, to Duration) bool {
	return !slices.ContainsFunc(h.faults, func(p *period) bool {
		return p.what != incompleteBuild && p.overlaps(from-recovery, to)
	})
}

// checkOtherBuilds checks that work which is not understood is never given up, and raises an alarm after a while.
func (a *analysis) checkOtherBuilds() {
	const alarmed = 5*minute + longestBackoff + lasting
	for _, l := range a.deadLetters {
		if saysNotUnderstood(l.err) && !saysExpired(l.err) {
			a.report(innocentGivenUp, []string{otherBuild}, "%s %s at %v: %s", l.name, l.token, l.failed, l.err)
		}
	}
	if !a.scenario.Alarms || slices.ContainsFunc(a.alarms, func(x alarm) bool { return x.kind == otherBuild }) {
		return
	}
	for _, t := range a.tokens() {
		since := never
		for _, e := range a.byToken[t] {
			since = min(since, e.period.from)
			disturbed := !a.onlyBuildsDiffer(since, e.period.to) || touches(a.operations, since, e.period.to)
			if !isNotUnderstood(e.err) || disturbed || a.deadlineOf(e.op) > 0 {
				since = never
			} else if e.period.from-since > alarmed {
				a.report(missingAlarm, []string{otherBuild}, "%v has not been understood since %v", e, since)
				break
			}
		}
	}
}
