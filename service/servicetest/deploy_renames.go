// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"fmt"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/placehook"
)

// renames finds the steps of workflows that the next build has repeated under another name. The new name has a new id,
// so no other system can recognize the repeat.
//
// A build may also remove one step and add another. So two steps count as one only if both have an undo, or if they
// pass the same input to the same function or callee.
type renames struct {
	mu   sync.Mutex
	runs map[runID]*runSteps
}

type runID struct{ name, nonce string }

// runSteps has the steps of a run that each build has reached, in order.
type runSteps struct{ current, next stepList }

type stepList []placehook.StepEvent

func (l stepList) index(name string) int {
	return slices.IndexFunc(l, func(e placehook.StepEvent) bool { return e.Step == name })
}

func (l stepList) has(e placehook.StepEvent) bool { return l.index(e.Step) >= 0 }

func (l *stepList) add(e placehook.StepEvent) {
	if i := l.index(e.Step); i < 0 {
		*l = append(*l, e)
	} else if e.Attempted {
		(*l)[i] = e
	}
}

func (r *renames) observer(nextBuild bool) placehook.StepObserver {
	return func(e placehook.StepEvent) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.runs == nil {
			r.runs = map[runID]*runSteps{}
		}
		id := runID{e.Run, e.Nonce}
		if r.runs[id] == nil {
			r.runs[id] = &runSteps{}
		}
		if nextBuild {
			r.runs[id].next.add(e)
		} else {
			r.runs[id].current.add(e)
		}
	}
}

func (r *renames) findings() (list []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, steps := range r.runs {
		if old, repeat, found := steps.renamed(); found {
			list = append(list, fmt.Sprintf("run %q has taken effect twice: the next build has dropped step %q, and has "+
				"repeated it as %q; keep the old name", id.name, old, repeat))
		}
	}
	slices.Sort(list)
	return list
}

func (s *runSteps) renamed() (old, repeat string, found bool) {
	for i, before := range s.current {
		// Until the next build has got past the step, it may only have moved it.
		passed := s.next.index("") >= 0 || slices.ContainsFunc(s.current[i:], s.next.has)
		if !before.Attempted || s.next.has(before) || !passed {
			continue
		}
		for _, after := range s.next {
			alike := before.HasUndo && after.HasUndo || before.Action != "" && before.Action == after.Action
			if alike && !s.current.has(after) {
				return before.Step, after.Step, true
			}
		}
	}
	return "", "", false
}
