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
var KnownFailures []Known

// fieldsChanged is the fact that a deploy has changed the fields of messages before an effect was repeated.
const fieldsChanged = "fields changed by a deploy"

// deployFacts returns the facts of work that has taken effect for a second time at the given moment.
func (a *analysis) deployFacts(again Duration) []string {
	for _, step := range a.scenario.Steps {
		deploy := step.Action
		if deploy == nil || deploy.Do != deployCommand || step.At > again {
			continue
		}
		if (deploy.Build.Shape == Original) != (a.scenario.First.Shape == Original) {
			return []string{fieldsChanged}
		}
	}
	return nil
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
