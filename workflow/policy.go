// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
)

// StepOption configures one step. Each option says first which steps it applies to.
type StepOption struct{ p policy }

// policy has zero for a default.
type policy struct {
	timeout, period time.Duration
	attempts        int
	undo            *undo
}

// defaultTimeout is that of a job.
const defaultTimeout = time.Minute

// Timeout applies to [Step], [Call] and each sort of undo. It cancels the context of an attempt after d. If the
// function has not returned a second later, the attempt fails without it, and counts toward the limits of the workflow
// until it does. The default is a minute.
func Timeout(d time.Duration) StepOption { return StepOption{policy{timeout: max(d, 0)}} }

// MaxAttempts applies to [Step], [Call] and each sort of undo. It sets after how many failures the step gives up. The
// default is 20, which take about ten minutes.
func MaxAttempts(n int) StepOption { return StepOption{policy{attempts: max(n, 0)}} }

// RetryFor applies to [Step], [Call] and each sort of undo. It stops retrying when d has passed since the first
// failure. With [MaxAttempts] too, the first limit applies. Neither counts place.RetryAfter.
func RetryFor(d time.Duration) StepOption { return StepOption{policy{period: max(d, 0)}} }

// policyOf merges options. Of two of the same sort, the later applies.
func policyOf(opts []StepOption) (p policy) {
	for _, o := range opts {
		p.timeout = cmp.Or(o.p.timeout, p.timeout)
		p.period = cmp.Or(o.p.period, p.period)
		p.attempts = cmp.Or(o.p.attempts, p.attempts)
		p.undo = cmp.Or(o.p.undo, p.undo)
	}
	return p
}

// policy is policyOf with the defaults of the workflow. A step that sets either limit on retries gets neither default.
func (r *Run) policy(opts []StepOption) policy {
	p := policyOf(opts)
	defaults := r.x.def.options
	p.timeout = cmp.Or(p.timeout, defaults.Timeout, defaultTimeout)
	if p.attempts == 0 && p.period == 0 {
		p.attempts = defaults.Attempts
		p.period = defaults.RetryFor
	}
	return p
}

func (p policy) retries() retry.Policy {
	return retry.Policy{Attempts: p.attempts, Period: p.period}.OrDefault()
}
