// SPDX-License-Identifier: Apache-2.0

package cpu

import "fmt"

// minThrottled is the share of the periods from which throttling explains a slow program.
const minThrottled = 0.25

// Throttling describes the effect of the cgroup's limit. The zero value is ready.
type Throttling struct{ last Quota }

// Describe returns a clause for an alarm if the program was throttled much since the last call, and otherwise "".
func (t *Throttling) Describe() string { return t.describe(ReadQuota()) }

func (t *Throttling) describe(q Quota) string {
	share := q.ThrottledSince(t.last)
	t.last = q
	if share < minThrottled {
		return ""
	}
	return fmt.Sprintf("it is throttled by its CPU limit of %.3g cores, in %.0f %% of the periods", q.Cores, 100*share)
}
