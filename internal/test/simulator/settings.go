// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
)

// Every node but the first has the role, and the zones alternate. So a cluster of three has two nodes for the role and
// for mainZone, and one of them can drain.
const (
	workerRole = "worker"
	mainZone   = "a"
)

func placementOf(number int) (roles []string, zone string) {
	if number > 0 {
		roles = []string{workerRole}
	}
	return roles, []string{mainZone, "b"}[number%2]
}

func nodeName(number int) string { return fmt.Sprintf("n%d@sim", number) }

func nodeAtom(number int) banyan.Atom { return banyan.Atom(nodeName(number)) }

// processOptions and jobOptions are the functions of package place that a Setting can name.
var processOptions = map[string]func(Setting) place.Option{
	"Apart":        func(Setting) place.Option { return place.Apart(route.Node) },
	"Capacity":     func(s Setting) place.Option { return place.Capacity(s.N) },
	"Idle":         func(s Setting) place.Option { return place.Idle(s.D.std()) },
	"KeepReceipts": func(s Setting) place.Option { return place.KeepReceipts(s.D.std()) },
	"MaxAttempts":  func(s Setting) place.Option { return place.MaxAttempts(s.N) },
	"Prefer":       func(s Setting) place.Option { return place.Prefer(nodeAtom(s.N)) },
	"Priority":     func(s Setting) place.Option { return place.Priority(s.N) },
	"RetryFor":     func(s Setting) place.Option { return place.RetryFor(s.D.std()) },
	"Role":         func(Setting) place.Option { return place.Role(workerRole) },
	"Shards":       func(s Setting) place.Option { return place.Shards(s.N) },
	"Spread":       func(Setting) place.Option { return place.Spread(route.Node) },
	"StartTimeout": func(s Setting) place.Option { return place.StartTimeout(s.D.std()) },
	"Takeover":     func(Setting) place.Option { return place.Takeover() },
	"Zone":         func(Setting) place.Option { return place.Zone(mainZone) },
}

var jobOptions = map[string]func(Setting) place.JobOption{
	"Concurrency":   func(s Setting) place.JobOption { return place.Concurrency(s.N) },
	deadlineOption:  func(s Setting) place.JobOption { return place.Deadline(s.D.std()) },
	"Grace":         func(s Setting) place.JobOption { return place.Grace(s.D.std()) },
	"Interruptible": func(Setting) place.JobOption { return place.Interruptible() },
	"JobTimeout":    func(s Setting) place.JobOption { return place.JobTimeout(s.D.std()) },
	"Limit":         func(s Setting) place.JobOption { return place.Limit(s.N) },
	"LimitBy":       func(s Setting) place.JobOption { return place.LimitBy(tenantOf, s.N) },
	"MaxAttempts":   func(s Setting) place.JobOption { return place.MaxAttempts(s.N) },
	"Rate":          func(s Setting) place.JobOption { return place.Rate(s.N, s.D.std()) },
	"RetryFor":      func(s Setting) place.JobOption { return place.RetryFor(s.D.std()) },
	"Role":          func(Setting) place.JobOption { return place.Role(workerRole) },
	sharedOption:    sharedLimit,
	"Zone":          func(Setting) place.JobOption { return place.Zone(mainZone) },
}

// optionNames returns the keys of processOptions and jobOptions.
func optionNames() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(processOptions)), maps.Keys(jobOptions))
	slices.Sort(names)
	return slices.Compact(names)
}

// keepOption is place.Keep for the journal, and workflow.Keep for a workflow.
const keepOption = "Keep"

func tenantOf(m Message) string { return m.Token.tenant() }

// optionsOf returns the given options, followed by those that the scenario sets on a declaration.
func (s *Scenario) optionsOf(declaration string, given ...place.Option) []place.Option {
	return appendSettings(given, s, declaration, processOptions)
}

// jobOptionsOf is optionsOf for a job type or a workflow.
func (s *Scenario) jobOptionsOf(declaration string, given ...place.JobOption) []place.JobOption {
	return appendSettings(given, s, declaration, jobOptions)
}

func appendSettings[O any](given []O, s *Scenario, declaration string, options map[string]func(Setting) O) []O {
	for _, setting := range s.Settings {
		forSteps := setting.Option == sharedOption && (declaration == order || declaration == parcel)
		if setting.On == declaration && setting.Option != keepOption && !forSteps {
			given = append(given, options[setting.Option](setting))
		}
	}
	return given
}
