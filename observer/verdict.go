// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"slices"

	"github.com/banyan-go/banyan/internal/ops"
)

// judged is a part of the pages that begin with the verdict on the cluster.
type judged struct{ Verdict ops.Verdict }

// maxFindings keeps the page in view when many nodes have the same problem.
const maxFindings = 12

func isAlarm(p ops.Problem) bool { return p.Kind == ops.AlarmRaised }

// findings omits the alarms, which have their own list.
func (j judged) findings() []ops.Problem {
	return slices.DeleteFunc(slices.Clone(j.Verdict.Problems), isAlarm)
}

// Findings, MoreFindings and HasAlarms are for the template.
func (j judged) Findings() []ops.Problem { return j.findings()[:len(j.findings())-j.MoreFindings()] }
func (j judged) MoreFindings() int       { return max(len(j.findings())-maxFindings, 0) }
func (j judged) HasAlarms() bool         { return slices.ContainsFunc(j.Verdict.Problems, isAlarm) }
