// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/permit"
)

// A shared limit has one desk, to which several runners of a node report, each as if it were a node of its own. A desk
// of an earlier release grants their permits too. It only cannot wake them, and waits for their permits to expire.

// maxSharedLimits bounds the gates and desks, which are never removed.
const maxSharedLimits = 256

var validSharedName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// Shared defines a named, cluster-wide [Limit], [Rate] or both, which several job types can share. It applies to
// [Jobs] and [Cron], and to workflow steps through workflow.AsJob. All jobs and steps that use the name count
// toward the same limits:
//
//	var carrier = place.Shared("carrier", place.Rate(600, time.Minute))
//
// The name consists of 1 to 64 ASCII letters, digits, dots, hyphens and underscores. Shared panics if the name is
// invalid, or unless limits is one Limit, one Rate or one of each, with positive values.
//
// A job type with Shared cannot have another cluster-wide limit. It may have [Concurrency], and [LimitBy] with n =
// 0.
//
// A node does not start if two of its job types give a name different values. While two builds disagree, either value
// may apply, so finish the deploy of a lower limit before you rely on it.
func Shared(name string, limits ...JobOption) JobOption {
	d := declareJob(name, limits)
	if err := d.checkAsShared(len(limits)); err != nil {
		panic(fmt.Sprintf("place: Shared %q: %v", name, err))
	}
	shared := d.job.limits
	return option{"Shared", func(d *declaration) {
		d.job.shared = name
		d.job.limits.Total = shared.Total
		d.job.limits.Starts = shared.Starts
		d.job.limits.Period = shared.Period
	}}
}

// checkAsShared checks a declaration that has the n options of Shared.
func (d *declaration) checkAsShared(n int) error {
	switch {
	case !validSharedName.MatchString(d.name):
		return fmt.Errorf("the name must match %v", validSharedName)
	case n == 0 || n != len(d.given):
		return errors.New("pass a Limit, a Rate or both")
	}
	for i, o := range d.given {
		switch {
		case o != "Limit" && o != "Rate":
			return fmt.Errorf("%s cannot be shared: pass only Limit and Rate", o)
		case slices.Contains(d.given[:i], o):
			return fmt.Errorf("it has %s twice: keep the stricter one", o)
		case d.pointless(o, aJob) != "":
			return fmt.Errorf("its %s is not positive", o)
		}
	}
	return nil
}

// checkSharedIsAlone returns an error if Shared would replace another limit, or the reverse.
func (d *declaration) checkSharedIsAlone() error {
	i := slices.Index(d.given, "Shared")
	if i < 0 {
		return nil
	}
	for j, o := range d.given {
		if j != i && (o == "Shared" || o == "Limit" || o == "Rate" || o == "LimitBy" && d.job.limits.PerKey > 0) {
			return fmt.Errorf("place.Shared cannot be combined with %s: put one Limit and one Rate into one Shared", o)
		}
	}
	return nil
}

// sharedLimit returns the zero value without Shared.
func (o *jobOptions) sharedLimit() placehook.SharedLimit {
	if o.shared == "" {
		return placehook.SharedLimit{}
	}
	return placehook.SharedLimit{Name: o.shared, Total: o.limits.Total, Starts: o.limits.Starts, Period: o.limits.Period}
}

func permitLimitsOf(l placehook.SharedLimit) permit.Limits {
	return permit.Limits{Total: l.Total, Starts: l.Starts, Period: l.Period}
}

// declareShared returns an error if the node knows other values for the name. The desk applies those of each report, so
// neither would hold.
func (o *office) declareShared(l placehook.SharedLimit) error {
	if l.Name == "" {
		return nil
	}
	if _, known := o.sharedLimits.Load(l.Name); !known && o.sharedNames.Load() >= maxSharedLimits {
		return fmt.Errorf("the node has %d shared limits, and cannot add %q: use fixed names, and place.LimitBy for tenants", maxSharedLimits, l.Name)
	}
	first, known := o.sharedLimits.LoadOrStore(l.Name, l)
	if !known {
		o.sharedNames.Add(1)
	}
	if first != l {
		return fmt.Errorf("the shared limit %q is declared twice, with different values: call place.Shared once, and reuse its result", l.Name)
	}
	return nil
}

// permitDesk returns the key of the desk that grants the permits of a job type.
func (d *declaration) permitDesk() string {
	if d.job.shared != "" {
		return deskKey("shared", d.job.shared)
	}
	return deskKey("limit", d.name)
}

// reporter returns the name under which a runner reports to its desk.
func (r *jobRunner) reporter() string {
	node := string(r.o.p.node.Name())
	if r.d.job.shared == "" && !r.proxy {
		return node
	}
	return node + " " + r.key
}

// parseReporter reverses reporter. runner is "" unless the limit is shared, or the runner is a proxy.
func parseReporter(name string) (node banyan.Atom, runner string) {
	before, runner, _ := strings.Cut(name, " ")
	return banyan.Atom(before), runner
}
