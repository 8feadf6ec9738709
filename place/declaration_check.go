// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/place/internal/planner"
)

// warning is a declaration that starts, as it always has, but does not do what it says.
type warning struct{ message, name, option, reason string }

const (
	noEffect = "option has no effect"
	conflict = "options conflict"
)

var savingOptions = []string{"Transactional", "Saved", "SavedEvery", "SavedOnMove", "Unsaved"}

func isSavingOption(name string) bool { return slices.Contains(savingOptions, name) }

var (
	jobOnlyOptions = []string{"JobTimeout", "Concurrency", "Grace", "Limit", "LimitBy", "Rate", "Shared", "OnFailure", "Interruptible", "Deadline"}
	retryOptions   = []string{"MaxAttempts", "RetryFor"}
)

// ignoredOptions lists the options that each sort of process ignores, besides those of jobs.
var ignoredOptions = map[string][]string{
	"a singleton":       {"Count", "Spread", "Apart", "Near", "Capacity", "Priority", "Shards", "Idle", "ExpireAfter", "Index", "Log"},
	"a child of a tree": {"Shards", "Idle", "ExpireAfter", "Index", "Log", "MaxAttempts", "RetryFor"},
	"entities":          {"Count", "Prefer", "Takeover", "Near", "Priority"},
}

func applies(option, sort string) bool {
	if sort == "a job" {
		return slices.Contains(jobOnlyOptions, option) || slices.Contains(retryOptions, option) || option == "Role" || option == "Zone"
	}
	return !slices.Contains(jobOnlyOptions, option) && !slices.Contains(ignoredOptions[sort], option)
}

func warnings(x Placed) (list []warning) {
	switch x := x.(type) {
	case interface{ kind() *entityKind }:
		return x.kind().d.warnings(x.kind().d.name, "entities")
	case interface{ job() *jobType }:
		return x.job().d.warnings(x.job().d.name, "a job")
	case *consumer:
		return nil
	case *Supervisor:
		for _, c := range x.children {
			name := x.Name() + "/" + c.spec.ID
			list = append(list, c.warnings(name, "a child of a tree")...)
			for _, near := range c.want.Near {
				if !slices.ContainsFunc(x.children, func(o declaredChild) bool { return o.spec.ID == near }) {
					list = append(list, warning{noEffect, name, "Near", fmt.Sprintf("the tree has no child %q", near)})
				}
			}
		}
		return list
	}
	return x.placed().warnings(x.placed().name, "a singleton")
}

func (d *declaration) warnings(name, sort string) (list []warning) {
	warn := func(message, option, reason string) { list = append(list, warning{message, name, option, reason}) }
	for i, o := range d.given {
		later := slices.IndexFunc(d.given[i+1:], func(other string) bool {
			return other == o || slices.Contains(savingOptions, o) && slices.Contains(savingOptions, other)
		})
		switch {
		case !applies(o, sort):
			warn(noEffect, o, "it does not apply to "+sort)
		case later >= 0:
			warn(conflict, o, "a later "+d.given[i+1+later]+" replaces it")
		case d.pointless(o, sort) != "":
			warn(noEffect, o, d.pointless(o, sort))
		}
	}
	if sort == "entities" && d.want.Apart != planner.Anywhere && d.shards > 1 {
		warn(conflict, "Apart", fmt.Sprintf("it leaves shards without a node unless there are %d nodes or zones", d.shards))
	}
	return list
}

// pointless says why an option that applies has no effect with the others, or returns "".
func (d *declaration) pointless(option, sort string) string {
	switch {
	case option == "Takeover" && len(d.prefer) == 0:
		return "it needs Prefer"
	case (option == "Spread" || option == "Apart") && sort != "entities" && d.copies < 2:
		return "it needs a Count of 2 or more"
	case option == "Idle" && d.idle <= 0, option == "ExpireAfter" && d.expire <= 0, option == "StartTimeout" && d.startTimeout < 0:
		return "its duration is not positive"
	case option == "JobTimeout" && d.job.timeout <= 0, option == "Grace" && d.job.grace <= 0, option == "RetryFor" && d.retryFor <= 0,
		option == "Deadline" && d.job.deadline <= 0:
		return "its duration is not positive"
	case option == "Concurrency" && d.job.concurrency <= 0, option == "MaxAttempts" && d.attempts <= 0,
		option == "Limit" && d.job.limits.Total == 0, option == "Rate" && d.job.limits.Starts == 0:
		return "its value is not positive"
	case slices.Contains(retryOptions, option) && sort != "a job" && !d.inRows():
		return "the process cannot receive posts with " + d.savingOption()
	case option == "ExpireAfter" && d.saving == unsaved:
		return "no state is saved; use Idle"
	case slices.Contains(savingOptions, option) && len(d.stores) > 1:
		return "only its first store is used"
	}
	return ""
}
