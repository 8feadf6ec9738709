// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"strconv"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/ops"
)

// This file has what the command and the observer show of a run in addition to its Info.

func (opsBackend) Get(ctx context.Context, name string, withValues bool) (ops.Run, error) {
	ref := refOf(name)
	s, err := ref.peek(ctx)
	if err != nil {
		return ops.Run{}, forOperator(err)
	}
	info := s.info(ref)
	run := summaryOf(info)
	run.Paused = run.Finished.IsZero() && ops.IsPaused(jobTypes(ctx), jobName(ref.Workflow))
	for _, step := range info.Steps {
		e, _ := s.Steps.Get(step.Name)
		run.Steps = append(run.Steps, e.details(step))
	}
	addChildProblems(ctx, run.Steps)
	if withValues {
		run.Values = s.values(info.Steps)
	}
	return run, nil
}

func (s *state) values(steps []StepInfo) *ops.Values {
	v := &ops.Values{Input: shownValue(s.Input), Result: shownValue(s.Outcome.Value)}
	for _, step := range steps {
		e, _ := s.Steps.Get(step.Name)
		v.Steps = append(v.Steps, ops.StepValues{Name: step.Name, Input: shownValue(e.Input), Result: shownValue(e.Outcome.Value)})
	}
	for _, m := range s.Signals {
		v.Unread = append(v.Unread, ops.Signal{Name: m.Name, Value: shownValue(m.Value)})
	}
	v.Cut()
	return v
}

// shownValue renders a stored value without its type, which this build may no longer have.
func shownValue(stored []byte) ops.Value {
	if len(stored) == 0 {
		return ops.Value{}
	}
	if text := codec.JSON(stored); text != nil {
		return ops.ValueOf(text)
	}
	return ops.ValueOf(strconv.AppendQuote(nil, "(the stored value cannot be shown as JSON)"))
}

const maxCheckedChildren = 10

// addChildProblems explains why a run does not continue: its own state does not say that a child is parked.
func addChildProblems(ctx context.Context, steps []ops.Step) {
	checked := 0
	for i, s := range steps {
		if s.Child == "" || !s.Finished.IsZero() || checked == maxCheckedChildren {
			continue
		}
		checked++
		child, _ := refOf(s.Child).Get(ctx) // it may not have started yet
		steps[i].ChildProblem = child.Problem
	}
}

func (e entry) details(s StepInfo) ops.Step {
	d := ops.Step{
		Name: s.Name, Kind: s.Kind, State: s.State, Started: s.Started, Finished: s.Finished, Due: s.Due,
		Failures: s.Failures, Error: s.Error, InDoubt: s.InDoubt, Child: nameOfRun(s.Child), Limit: s.Limit,
		OmittedAttempts: e.Omitted, Signal: e.Chosen,
	}
	if e.Kind == kindSignal && e.State == stepDone {
		d.Signal = e.To
	}
	if e.Limit != "" && !e.finished() {
		d.Queued = timeOf(e.Queued)
	}
	if w := e.Waited; w != nil {
		d.Waited = ops.LimitWait{Limit: w.Limit, Started: timeOf(w.From), Finished: timeOf(w.To)}
	}
	for _, past := range e.Past {
		a := ops.Attempt{Started: timeOf(past.Began), Finished: timeOf(past.Ended), State: "failed", Error: past.Error}
		if past.Ended == 0 {
			a.State = "interrupted"
		}
		d.Attempts = append(d.Attempts, a)
	}
	if e.Began == 0 {
		return d
	}
	last := ops.Attempt{Started: timeOf(e.Began), State: "interrupted"}
	if e.State == stepRunning || e.State == stepDone {
		last.State = string(e.State)
		last.Finished = timeOf(e.Finished)
	}
	d.Attempts = append(d.Attempts, last)
	return d
}

// Inspect implements banyan.Inspector. It omits the values, because a role that may not read stored states can inspect
// a process.
func (s *state) Inspect() any {
	return map[string]string{
		"status":    string(s.Status),
		"executing": strconv.FormatBool(s.Executing),
		"epoch":     strconv.Itoa(s.Epoch),
		"steps":     strconv.Itoa(s.Steps.Len()),
		"waits":     strconv.Itoa(len(s.Waits)),
		"signals":   strconv.Itoa(len(s.Signals)),
		"values":    `see the page of the run, or "banyan workflow get --values"`,
	}
}
