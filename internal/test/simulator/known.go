// SPDX-License-Identifier: Apache-2.0

package simulator

import "slices"

// Known is a bug that the simulator finds and that is not fixed yet.
type Known struct {
	// Name is also that of its scenario in testdata/known.
	Name  string
	Cause string
	// A violation shows the bug if it has one of the symptoms, and all of the facts. These must be as narrow as the
	// cause allows, so that they hide no other bug.
	Symptoms []Symptom
	Facts    []string
}

// KnownFailures lists the known bugs. To fix one, remove its entry, and move its scenario to testdata/fixed.
var KnownFailures = []Known{
	{
		Name:     "early-cancel-is-dropped",
		Cause:    "a posted cancellation is dropped if it arrives before the start of its run",
		Symptoms: []Symptom{runStuck},
		Facts:    []string{"canceled before its start", "status waiting"},
	},
	{
		Name:     "hung-step",
		Cause:    "nothing gives up an attempt at a step that ignores its timeout",
		Symptoms: []Symptom{runStuck},
		Facts:    []string{"step hangs"},
	},
	{
		Name:     "refusal-erases-doubt",
		Cause:    "a refusal erases the doubt that an earlier attempt at a step has left",
		Symptoms: []Symptom{notUndone},
		Facts:    []string{"in doubt", string(Permanent)},
	},
	{
		Name:     "retyped-entry-reads-zero",
		Cause:    "the Restore method of a log entry is never called",
		Symptoms: []Symptom{wrongEntry},
		Facts:    []string{"retyped"},
	},
	{
		Name:     "full-run-fails-signals",
		Cause:    "a run that has 100 unread signals refuses the next as a failure, and not as back pressure",
		Symptoms: []Symptom{innocentGivenUp, errorLogged},
		Facts:    []string{"unread signals"},
	},
	{
		Name:     "drain-cuts-steps",
		Cause:    "the grace of a drain applies to all steps up to the next wait, and a draining node begins steps",
		Symptoms: []Symptom{repeatedWithoutFault},
		Facts:    []string{string(Activity), "cut short"},
	},
	{
		Name:     "job-timeout-cuts-steps",
		Cause:    "JobTimeout applies to all steps up to the next wait, so a longer step is canceled and repeated for ever",
		Symptoms: []Symptom{runStuck},
		Facts:    []string{"JobTimeout"},
	},
	{
		Name:     "consumer-kills-nodes",
		Cause:    "nothing counts the deaths that an entry causes in a consumer",
		Symptoms: []Symptom{killsForEver},
		Facts:    []string{string(Append)},
	},
	{
		Name:     "slow-reply-stalls-commits",
		Cause:    "replies are encoded on the goroutine that commits for the whole node",
		Symptoms: []Symptom{bystanderDelayed, startedLate},
		Facts:    []string{string(SlowReply)},
	},
	{
		Name:     "slow-disk-is-silent",
		Cause:    "nothing measures the time of a sync",
		Symptoms: []Symptom{missingAlarm},
		Facts:    []string{diskFault},
	},
	{
		Name:     "late-cancel-keeps-error",
		Cause:    "a run that is canceled while its function is failing gets the status canceled, but Wait returns the other error",
		Symptoms: []Symptom{wrongRead},
		Facts:    []string{"run", "status canceled"},
	},
	{
		Name:     "cancel-of-parked-run",
		Cause:    "a problem outranks a cancellation",
		Symptoms: []Symptom{runStuck},
		Facts:    []string{"function panics"},
	},
	{
		Name:     "consumer-batch-too-slow",
		Cause:    "a batch always has up to 1,000 entries and a minute, and no progress within it is kept",
		Symptoms: []Symptom{consumerStuck},
		Facts:    []string{"batch times out"},
	},
	{
		Name:     "move-reported-as-crash",
		Cause:    "an entity whose shard stops while it starts is reported as a process that failed to start",
		Symptoms: []Symptom{errorLogged},
		Facts:    []string{"stopped while starting"},
	},
}

func (v Violation) known() bool {
	_, known := Explain(v)
	return known
}

// Explain returns the known bug that a violation shows.
func Explain(v Violation) (Known, bool) {
	for _, k := range KnownFailures {
		if slices.Contains(k.Symptoms, v.Symptom) && v.has(k.Facts...) {
			return k, true
		}
	}
	return Known{}, false
}
