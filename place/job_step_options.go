// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/placehook"
)

// This file translates the options of jobs for package workflow.

// SplitStepOptions returns those of opts that the caller must apply to each step, and an option for its job type that
// has the others.
func (internals) SplitStepOptions(opts []JobOption) (placehook.StepOptions, JobOption) {
	forSteps := declareJob("", opts).stepOptions()
	return forSteps, option{"", func(d *declaration) {
		for _, o := range opts {
			o.applyToJob(d)
		}
		if d.job.timeout > 0 || !slices.Contains(d.given, "JobTimeout") { // Start refuses any other
			d.job.timeout = 365 * 24 * time.Hour
		}
		d.job.args = nil
		d.job.runsSteps = true
	}}
}

// OptionsOfStep returns the options of a single step, or an error for one that the step cannot honor.
func (internals) OptionsOfStep(opts []JobOption) (placehook.StepOptions, error) {
	d := declareJob("", opts)
	for _, o := range d.given {
		if why := d.unfitForStep(o); why != "" {
			return placehook.StepOptions{}, fmt.Errorf("place.%s does not apply to a step: %s", o, why)
		}
	}
	if err := d.checkSharedIsAlone(); err != nil {
		return placehook.StepOptions{}, err
	}
	return d.stepOptions(), errors.Join(d.conflicts...)
}

// unfitForStep returns the remedy for an option that a single step cannot honor, or "".
func (d *declaration) unfitForStep(option string) string {
	switch option {
	case "JobTimeout", "MaxAttempts", "RetryFor", "Deadline", "Interruptible", "Shared":
		return d.pointless(option, aJob)
	case "Limit", "Rate":
		return "give it a name with place.Shared"
	case "OnFailure":
		return "handle the error that the step returns"
	}
	return "pass it to workflow.Jobs, for the whole workflow or for a child"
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
