// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"regexp"
	"slices"
)

// Shrink removes as much of a scenario as it can while fails still returns true, or until more returns false.
// Without replay an attempt may pass by chance; the result is then larger than it could be. hint is the text of the
// violation.
func Shrink(s *Scenario, hint string, fails func(*Scenario) bool, more func() bool) *Scenario {
	k := &shrinker{best: s, fails: fails, more: more}
	k.try(func(s *Scenario) { keepMentioned(s, hint) })
	for size := len(s.JSON()) + 1; len(k.best.JSON()) < size && more(); {
		size = len(k.best.JSON())
		k.try(func(s *Scenario) { s.Age = 0 })
		k.try(func(s *Scenario) { s.Purge = 0 })
		k.try(func(s *Scenario) { s.Purge = min(s.Purge, shortPurge) })
		k.try(func(s *Scenario) { s.Alarms = false })
		k.try(func(s *Scenario) { s.AbsentReads = false })
		k.try(func(s *Scenario) { s.Devices = false })
		k.try(func(s *Scenario) { s.Members = false })
		k.try(func(s *Scenario) { s.Shifts = false })
		k.try(func(s *Scenario) { s.Carries = false })
		k.apply(stepRemovals)
		k.try(func(s *Scenario) { s.Engine = slices.ContainsFunc(engineActions, s.does) })
		k.try(func(s *Scenario) { s.Limits.Lane = 0 })
		k.try(func(s *Scenario) { s.Limits.Memory = 0 })
		k.try(func(s *Scenario) { s.Limits.PerSender = 0 })
		k.try(func(s *Scenario) { s.Limits.Positions = 0 })
		k.try(func(s *Scenario) { s.Limits.Retention = 0 })
		k.apply(opRemovals)
		k.apply(settingRemovals)
		k.apply(opHoists)
		k.apply(simplifications)
		k.try(closeGaps)
	}
	return k.best
}

type shrinker struct {
	best  *Scenario
	fails func(*Scenario) bool
	more  func() bool
}

// try keeps a change if the scenario still fails. A change that changes nothing costs no run.
func (k *shrinker) try(change func(*Scenario)) bool {
	candidate := k.best.clone()
	change(candidate)
	if string(candidate.JSON()) == string(k.best.JSON()) {
		return true
	}
	if !k.more() || !k.fails(candidate) {
		return false
	}
	k.best = candidate
	return true
}

// edit is a change that applies to any scenario that is derived from the one for which it was made.
type edit func(*Scenario)

// apply tries all edits at once, and then each half of those that have not succeeded.
func (k *shrinker) apply(list func(*Scenario) []edit) { k.bisect(list(k.best)) }

func (k *shrinker) bisect(edits []edit) {
	done := k.try(func(s *Scenario) {
		for _, change := range edits {
			change(s)
		}
	})
	if !done && len(edits) > 1 {
		k.bisect(edits[len(edits)/2:]) // later steps matter less often
		k.bisect(edits[:len(edits)/2])
	}
}

var mentionedToken = regexp.MustCompile(`\bt\d+\.\d+`)

// keepMentioned removes the programs that have no token of a text, and send nothing to a run that has one. They are
// most of the cost of a scenario, and seldom matter.
func keepMentioned(s *Scenario, text string) {
	p := newPlan(s)
	mentioned := map[*Op]bool{}
	for _, t := range mentionedToken.FindAllString(text, -1) {
		for _, op := range p.lineage(p.op(token(t))) {
			mentioned[op] = true
		}
	}
	s.Steps = slices.DeleteFunc(s.Steps, func(step Step) bool {
		return step.Program != nil && !slices.ContainsFunc(slices.Collect(step.Program.all()), func(op *Op) bool {
			return mentioned[op] || (op.Do == Signal || op.Do == Cancel) && mentioned[p.op(runToken(op.To))]
		})
	})
}

func stepRemovals(s *Scenario) (edits []edit) {
	var programs []edit
	for _, step := range s.Steps {
		remove := func(s *Scenario) { s.Steps = slices.DeleteFunc(s.Steps, step.same) }
		if step.Action != nil {
			edits = append(edits, remove)
		} else {
			programs = append(programs, remove)
		}
	}
	return append(programs, edits...)
}

func (s Step) same(other Step) bool {
	if s.Program != nil {
		return other.Program != nil && other.Program.ID == s.Program.ID
	}
	return other.Action != nil && s.At == other.At && s.Action.Do == other.Action.Do && s.Node == other.Node
}

func settingRemovals(s *Scenario) (edits []edit) {
	for _, setting := range s.Settings {
		edits = append(edits, func(s *Scenario) {
			s.Settings = slices.DeleteFunc(s.Settings, func(other Setting) bool { return other == setting })
		})
	}
	return edits
}

// editOp returns an edit that changes the op with an id, if that is still there.
func editOp(id int, change func(*Op)) edit {
	return func(s *Scenario) {
		for op := range s.ops() {
			if op.ID == id {
				change(op)
				return
			}
		}
	}
}

func opRemovals(s *Scenario) (edits []edit) {
	for op := range s.ops() {
		for _, below := range slices.Concat(op.Body, op.Else) {
			edits = append(edits, editOp(op.ID, func(op *Op) {
				same := func(other *Op) bool { return other.ID == below.ID }
				op.Body = slices.DeleteFunc(op.Body, same)
				op.Else = slices.DeleteFunc(op.Else, same)
			}))
		}
		if op.Undo != nil {
			edits = append(edits, editOp(op.ID, func(op *Op) { op.Undo = nil }))
		}
	}
	return edits
}

// opHoists lets a client do what a program does further down.
func opHoists(s *Scenario) (edits []edit) {
	for _, step := range s.Steps {
		if step.Program == nil || len(step.Program.Body) != 1 || step.Program.Do == Start {
			continue
		}
		below := step.Program.Body[0]
		// The body of a job that a turn adds may answer that turn's process.
		if !slices.Contains([]Verb{Call, Post, Cast, Start, Signal, Cancel}, below.Do) || below.Times > 1 || below.has(Novel) {
			continue
		}
		edits = append(edits, editOp(step.Program.ID, func(op *Op) {
			if len(op.Body) == 1 {
				*op = *op.Body[0]
				op.Via = ViaSelf
				op.Else = nil
				op.Flags = slices.DeleteFunc(op.Flags, func(f Flag) bool { return f == Named })
			}
		}))
	}
	return edits
}

func simplifications(s *Scenario) (edits []edit) {
	edits = append(edits, func(s *Scenario) { s.Nodes = 3 }, func(s *Scenario) { s.First = Build{Shape: Wider} })
	for op := range s.ops() {
		add := func(needed bool, change func(*Op)) {
			if needed {
				edits = append(edits, editOp(op.ID, change))
			}
		}
		for _, flag := range op.Flags {
			// The number of times means something else without these.
			add(flag != Scattered && flag != Every, func(op *Op) { op.Flags = slices.DeleteFunc(op.Flags, func(f Flag) bool { return f == flag }) })
		}
		add(len(op.Outcomes) > 0, func(op *Op) { op.Outcomes = nil })
		add(len(op.Outcomes) > 1, func(op *Op) { op.Outcomes = op.Outcomes[min(1, len(op.Outcomes)):] })
		add(len(op.Marks) > 0, func(op *Op) { op.Marks = nil })
		add(op.Wrap != "", func(op *Op) { op.Wrap = "" })
		add(op.Times > 1, func(op *Op) { op.Times = 0 })
		add(op.Takes > 0, func(op *Op) { op.Takes = 0 })
		add(op.Wait > 0 && op.Do != Await && op.Do != Select, func(op *Op) { op.Wait = 0 })
		add(op.Via != ViaSelf && !slices.Contains([]Verb{Enqueue, Post}, op.Do), func(op *Op) { op.Via = ViaSelf })
	}
	for _, step := range s.Steps {
		if step.Action == nil || step.Action.Do != deployCommand {
			continue
		}
		for _, simplify := range []func(*Build){
			func(b *Build) { b.Shape = Wider },
			func(b *Build) { b.Without = nil },
			func(b *Build) { b.Renamed = false },
			func(b *Build) { b.Revised = false },
			func(b *Build) { b.Reindexed = false },
			func(b *Build) { b.Retired = false },
		} {
			edits = append(edits, func(s *Scenario) {
				if i := slices.IndexFunc(s.Steps, step.same); i >= 0 {
					simplify(&s.Steps[i].Action.Build)
				}
			})
		}
	}
	return edits
}

// closeGaps lets the first step begin at once.
func closeGaps(s *Scenario) {
	for i := len(s.Steps) - 1; i >= 0; i-- {
		s.Steps[i].At -= s.Steps[0].At
	}
}
