// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/placehook"
)

// This file translates the options of jobs for package workflow.

// SplitStepOptions returns those of opts that the caller must apply to each step, and an option for its job type that
// has the others.
func (internals) SplitStepOptions(opts []Option) (placehook.StepOptions, Option) {
	forSteps := declare("", opts).stepOptions()
	return forSteps, option{"", func(d *declaration) {
		for _, o := range opts {
			o.apply(d)
		}
		d.job.timeout = 365 * 24 * time.Hour
		d.job.args = nil
		d.job.runsSteps = true
	}}
}

// OptionsOfStep returns the options of a single step, or an error for one that the step cannot honor.
func (internals) OptionsOfStep(opts []Option) (placehook.StepOptions, error) {
	d := declare("", opts)
	for _, o := range d.given {
		if why := d.unfitForStep(o); why != "" {
			return placehook.StepOptions{}, fmt.Errorf("place.%s does not apply to a step: %s", o, why)
		}
	}
	return d.stepOptions(), d.checkSharedIsAlone()
}

// unfitForStep returns the remedy for an option that a single step cannot honor, or "".
func (d *declaration) unfitForStep(option string) string {
	switch option {
	case "JobTimeout", "MaxAttempts", "RetryFor", "Deadline", "Interruptible", "Shared":
		return d.pointless(option, "a job")
	case "Limit", "Rate":
		return "give it a name with place.Shared"
	case "Concurrency", "LimitBy", "Grace", "Role", "Zone":
		return "pass it to workflow.Jobs, for the whole workflow or for a child"
	case "OnFailure":
		return "handle the error that the step returns"
	}
	return "it is not an option of jobs"
}

func (d *declaration) stepOptions() placehook.StepOptions {
	o := placehook.StepOptions{
		Timeout:   max(d.job.timeout, 0),
		RetryFor:  max(d.retryFor, 0),
		Deadline:  max(d.job.deadline, 0),
		Attempts:  max(d.attempts, 0),
		Key:       d.job.tenant,
		PerKey:    d.job.limits.PerKey,
		Limited:   d.job.limited(),
		Shared:    d.job.sharedLimit(),
		OnFailure: d.job.onFailure != nil,

		Interruptible: d.job.interruptible,
	}
	if o.Key != nil {
		o.KeyArg = d.job.args[len(d.job.args)-1]
	}
	return o
}
