// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/place/internal/planner"
)

// The compiler keeps the options of processes and of jobs apart. This file refuses what it cannot see: an option for
// another sort of process, a value that has no effect, and two options that conflict.

// declarationSort names a sort of declaration in errors.
type declarationSort string

const (
	aKind      declarationSort = "entities"
	aSingleton declarationSort = "a singleton"
	aChild     declarationSort = "a child of a tree"
	aJob       declarationSort = "a job"
	aCron      declarationSort = "Cron"
)

var savingOptions = []string{"Transactional", "Saved", "SavedEvery", "SavedOnMove", "Unsaved"}

func isSavingOption(name string) bool { return slices.Contains(savingOptions, name) }

// inapplicableOptions lists the options that compile for a sort of declaration, but do not apply to it.
var inapplicableOptions = map[declarationSort][]string{
	aSingleton: {"Count", "Spread", "Apart", "Near", "Capacity", "Priority", "Shards", "Idle", "ExpireAfter", "Index", "Log"},
	aChild:     {"Shards", "Idle", "ExpireAfter", "Index", "Log", "MaxAttempts", "RetryFor"},
	aKind:      {"Count", "Prefer", "Takeover", "Near", "Priority"},
	aCron:      {"OnFailure"},
}

// checkOptions returns an error for each option of x that would not do what it says.
func checkOptions(x Placed) error {
	switch x := x.(type) {
	case interface{ kind() *entityKind }:
		return x.kind().d.checkOptions(x.kind().d.name, aKind)
	case interface{ job() *jobType }, *consumer: // see mustHaveValidOptions
		return nil
	case *Supervisor:
		return x.checkOptions()
	}
	return x.placed().checkOptions(x.placed().name, aSingleton)
}

// mustHaveValidOptions checks a job type where it is declared, because it runs without being passed to Start.
func (t *jobType) mustHaveValidOptions(sort declarationSort) {
	if err := t.d.checkOptions(t.d.name, sort); err != nil {
		panic(fmt.Sprintf("place: job %v", err))
	}
}

func (t *Supervisor) checkOptions() error {
	var errs []error
	for _, c := range t.children {
		name := t.Name() + "/" + c.spec.ID
		errs = append(errs, c.checkOptions(name, aChild))
		for _, near := range c.want.Near {
			if !slices.ContainsFunc(t.children, func(o declaredChild) bool { return o.spec.ID == near }) {
				errs = append(errs, noEffect(name, "Near", fmt.Sprintf("the tree has no child %q", near)))
			}
		}
	}
	return errors.Join(errs...)
}

func noEffect(name, option, reason string) error {
	return fmt.Errorf("%q: option %s has no effect: %s; correct or remove it", name, option, reason)
}

func (d *declaration) checkOptions(name string, sort declarationSort) error {
	var errs []error
	for _, err := range d.conflicts {
		errs = append(errs, fmt.Errorf("%q: %w", name, err))
	}
	for _, o := range d.given {
		if slices.Contains(inapplicableOptions[sort], o) {
			errs = append(errs, noEffect(name, o, "it does not apply to "+string(sort)))
		} else if reason := d.pointless(o, sort); reason != "" {
			errs = append(errs, noEffect(name, o, reason))
		}
	}
	if sort == aKind && d.want.Apart != planner.Anywhere && !slices.Contains(d.given, "Shards") {
		errs = append(errs, fmt.Errorf("%q: option Apart needs a node or zone for each of the %d shards: "+
			"use Spread, or set Shards", name, d.shards))
	}
	return errors.Join(errs...)
}

// noteConflict records an error if o, which has not been applied yet, would replace what an earlier option has set.
func (d *declaration) noteConflict(o option) {
	for _, earlier := range d.given {
		switch {
		case earlier == o.name && d.isChangedBy(o):
			d.conflicts = append(d.conflicts, fmt.Errorf("option %s is given twice: keep one", o.name))
			return
		case earlier != o.name && isSavingOption(earlier) && isSavingOption(o.name):
			d.conflicts = append(d.conflicts, fmt.Errorf("options %s and %s conflict: keep one", earlier, o.name))
			return
		}
	}
}

// isChangedBy is false for an option that repeats the values that d has. Functions and stores always count as new.
func (d *declaration) isChangedBy(o option) bool {
	if isSavingOption(o.name) && len(d.stores) > 0 {
		return true
	}
	before := *d
	before.job.tenant, before.job.onFailure = nil, nil
	after := before
	o.set(&after)
	return !reflect.DeepEqual(before, after)
}

// pointless says why an option that applies has no effect with the others, or returns "".
func (d *declaration) pointless(option string, sort declarationSort) string {
	switch {
	case option == "Takeover" && len(d.prefer) == 0:
		return "it needs Prefer"
	case (option == "Spread" || option == "Apart") && sort != aKind && d.copies < 2:
		return "it needs a Count of 2 or more"
	case option == "Idle" && d.idle <= 0, option == "ExpireAfter" && d.expire <= 0, option == "StartTimeout" && d.startTimeout < 0:
		return "its duration is not positive"
	case option == "JobTimeout" && d.job.timeout <= 0, option == "Grace" && d.job.grace <= 0, option == "RetryFor" && d.retryFor <= 0,
		option == "Deadline" && d.job.deadline <= 0:
		return "its duration is not positive"
	case option == "Concurrency" && d.job.concurrency <= 0, option == "MaxAttempts" && d.attempts <= 0,
		option == "Limit" && d.job.limits.Total == 0, option == "Rate" && d.job.limits.Starts == 0:
		return "its value is not positive"
	case (option == "MaxAttempts" || option == "RetryFor") && sort != aJob && sort != aCron && !d.inRows():
		return "the process cannot receive posts with " + d.savingOption()
	case option == "ExpireAfter" && d.saving == unsaved:
		return "place.Unsaved stores nothing that could expire; Idle stops an entity"
	case isSavingOption(option) && len(d.stores) > 1:
		return "it takes only one store"
	}
	return ""
}
