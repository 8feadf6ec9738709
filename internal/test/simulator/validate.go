// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// The words of a scenario. TestEverythingIsGenerated checks that the generator uses each.
var (
	clientVerbs = []Verb{Call, Cast, Post, Enqueue, Erase, Revoke, Start, Signal, Cancel}
	turnVerbs   = slices.Concat(clientVerbs, []Verb{Remind, Timer, Append, Edit, Claim, Put, Delete})
	jobVerbs    = slices.Concat(clientVerbs, []Verb{Answer})
	flowVerbs   = []Verb{Activity, Call, Sleep, Await, Select, Child, Parallel, Continue, Cleanup, Fail, Crash}
	allVias     = []Via{ViaSelf, ViaContext, ViaGoroutine, ViaTask}
	allShapes   = []Shape{Original, Wider, Retyped}
	allOutcomes = []Outcome{Success, Temporary, Progress, Timeout, Hang, Death, Refusal, Unmarked, Permanent, Panic, Postpone,
		NotNow, Offline}
	allMarks = []Outcome{Temporary, Progress, Permanent, NotNow}
	allFlags = []Flag{Once, Dialed, ByRef, Routed, Gathered, Stateful, Deferred, ReadOnly, Idempotent, SlowReply, SlowStart,
		Scattered, InTx, IfExists, Located, Named, Urgent, Large, Every, Cron, Always, Hasty, Brief, Revised,
		Caught, Novel, Natural, PassedOn, Declared, Network, Joined, Expiring, Transacted, Contended, RolledBack,
		Stoppable, Counted, Unordered}
)

// validate finds the mistakes in a scenario that somebody has written, which would otherwise test nothing.
func (s *Scenario) validate() error {
	var errs []error
	if s.Nodes < 3 {
		errs = append(errs, fmt.Errorf("invalid number of nodes %d: use 3 or more", s.Nodes))
	}
	if s.First.Retired {
		errs = append(errs, errors.New("the first build has nothing to retire"))
	}
	errs = append(errs, oneOf("shape", s.First.Shape, allShapes))
	declarations := append(slices.Sorted(maps.Keys(processTraits)), journal, consumer, mail, charge, payout, order, parcel, runsKind, jobsKind)
	for _, setting := range s.Settings {
		known := append(optionNames(), keepOption, cronOption)
		errs = append(errs, oneOf("declaration", setting.On, declarations), oneOf("option", setting.Option, known))
		if first, _ := s.setting(setting.On, setting.Option); first != setting { // place.Start would refuse it
			errs = append(errs, fmt.Errorf("%s has the option %s twice", setting.On, setting.Option))
		}
	}
	if s.sets(hub, "Takeover") && !s.sets(hub, "Prefer") { // place.Start would refuse it
		errs = append(errs, errors.New("the option Takeover needs Prefer"))
	}
	actions := slices.Concat(slices.Sorted(maps.Keys(faults)), slices.Sorted(maps.Keys(commands)))
	actions = slices.DeleteFunc(actions, s.lacks)
	ids := map[int]bool{}
	for _, step := range s.Steps {
		var err error
		switch a := step.Action; {
		case (a == nil) == (step.Program == nil):
			err = errors.New("it needs either a program or an action")
		case a == nil:
			err = step.Program.validate(clientVerbs, ids)
		case a.On != "":
			err = errors.Join(oneOf("action", a.Do, actions), oneOf("declaration", declarationOf(a.On), declarations))
		default:
			err = errors.Join(oneOf("action", a.Do, actions), oneOf("shape", a.Build.Shape, allShapes))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("step at %v: %w", step.At, err))
		}
	}
	return errors.Join(errs...)
}

// validate checks an op and those below it. verbs are those that its performer can use.
func (o *Op) validate(verbs []Verb, ids map[int]bool) error {
	errs := []error{oneOf("verb", o.Do, verbs), oneOf("context", o.Via, allVias), o.validateTarget()}
	if o.ID < 1 || ids[o.ID] {
		errs = append(errs, errors.New("its id must be positive and unique"))
	}
	ids[o.ID] = true
	for _, f := range o.Flags {
		errs = append(errs, oneOf("flag", f, allFlags))
	}
	for _, outcome := range o.Outcomes {
		errs = append(errs, oneOf("outcome", outcome, allOutcomes))
	}
	for _, mark := range o.Marks {
		errs = append(errs, oneOf("mark", mark, allMarks))
	}
	if o.Wrap != "" {
		errs = append(errs, oneOf("mark", o.Wrap, allMarks))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("op %d: %w", o.ID, err)
	}
	for _, below := range o.Body {
		errs = append(errs, below.validate(o.bodyVerbs(), ids))
	}
	for _, below := range o.Else {
		errs = append(errs, below.validate(verbs, ids))
	}
	if o.Undo != nil {
		errs = append(errs, o.Undo.validate([]Verb{Activity, Call}, ids))
	}
	return errors.Join(errs...)
}

func (o *Op) bodyVerbs() []Verb {
	switch o.Do {
	case Call, Cast, Post, Remind, Timer, Answer:
		return turnVerbs
	case Enqueue:
		return jobVerbs
	case Activity, Append:
		return []Verb{Call, Post, Enqueue, Start, Signal}
	case Start, Child, Branch, Continue, Cleanup:
		return flowVerbs
	case Parallel:
		return []Verb{Branch}
	}
	return nil
}

func (o *Op) validateTarget() error {
	declaration, key := splitAddress(o.To)
	switch o.Do {
	case Call, Cast, Post, Erase:
		if key == "" && declaration != hub {
			return fmt.Errorf("invalid address %q: use one such as account/k0, desk/1 or hub", o.To)
		}
		return oneOf("process", declaration, slices.Sorted(maps.Keys(processTraits)))
	case Enqueue:
		return oneOf("job type", o.To, []string{mail, charge})
	case Start, Child:
		return oneOf("workflow", o.To, []string{order, parcel})
	case Signal, Cancel:
		if _, err := strconv.Atoi(key); err != nil || declaration != order {
			return fmt.Errorf("invalid run %q: use order/ID, with the id of the op that starts it", o.To)
		}
	}
	return nil
}

func oneOf[T ~string](what string, got T, valid []T) error {
	if slices.Contains(valid, got) {
		return nil
	}
	return fmt.Errorf("invalid %s %q: use one of %q", what, got, valid)
}
