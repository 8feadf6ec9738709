// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place"
)

// Status is the state of a run.
type Status string

// The statuses of a run. Completed, Failed and Canceled are final.
const (
	// Running means that the workflow function or a step is executing, or is queued to execute.
	Running Status = "running"
	// Waiting means that the run is waiting for a signal, a timer, a retry, a child or a busy shared limit.
	Waiting Status = "waiting"
	// Compensating means that the run has failed or was canceled, and is undoing its steps.
	Compensating Status = "compensating"
	// Parked means that the run cannot continue safely without intervention. Info.Problem explains why.
	Parked Status = "parked"
	// Completed means that the workflow function has returned a result.
	Completed Status = "completed"
	// Failed means that the run has finished with an error.
	Failed Status = "failed"
	// Canceled means that the run has finished without a result after it was canceled or abandoned.
	Canceled Status = "canceled"
)

// Finished reports whether the status is final.
func (s Status) Finished() bool { return s == Completed || s == Failed || s == Canceled }

// Info describes the status and the steps of a run. See [Ref.Get] and [Find].
type Info struct {
	Workflow string    `json:"workflow"`
	ID       string    `json:"id"`
	Status   Status    `json:"status"`
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	// Canceled reports whether the run has received a cancellation. It may still be compensating, and may
	// still complete.
	Canceled bool `json:"canceled,omitempty"`
	// Error is the error that the workflow function returned. Problem explains why the run is parked.
	Error   string     `json:"error,omitempty"`
	Problem string     `json:"problem,omitempty"`
	Parent  Ref        `json:"parent,omitzero"` // zero unless the run is a child
	Steps   []StepInfo `json:"steps"`           // in the order in which they started
}

// Ref returns a reference to the run that i describes.
func (i Info) Ref() Ref { return Ref{i.Workflow, i.ID} }

// StepInfo describes a step of a run.
type StepInfo struct {
	Name     string    `json:"name"`
	Kind     string    `json:"kind"`  // step, call, sleep, signal, select or child
	State    string    `json:"state"` // running, waiting, ready, blocked, done or failed
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	Due      time.Time `json:"due,omitzero"` // when the wait expires, or the next attempt is due
	Failures int       `json:"failures,omitempty"`
	Error    string    `json:"error,omitempty"` // the most recent error
	// InDoubt means that the step has not succeeded, but an attempt may have taken effect.
	InDoubt bool `json:"in_doubt,omitempty"`
	Child   Ref  `json:"child,omitzero"` // the child run, if Kind is "child"
	// Limit is the name of the shared limit that the step is waiting for, or "".
	Limit string `json:"limit,omitempty"`
}

// List returns a page of up to limit runs with the given status, newest first, including child runs. If status is
// "", it returns all runs, grouped by status. Pass "" as cursor for the first page, and then the returned next,
// which is "" on the last page. [Find] has more filters.
func List(ctx context.Context, status Status, cursor string, limit int) (list []Info, next string, err error) {
	var rows []place.Row[*state]
	if status == "" {
		rows, next, err = byStatus.Page(ctx, cursor, limit)
	} else {
		rows, next, err = byStatus.Page(ctx, cursor, limit, status)
	}
	for _, row := range rows {
		list = append(list, row.State.info(refOf(row.Key)))
	}
	return list, next, err
}

func (s *state) info(r Ref) Info {
	info := Info{
		Workflow: r.Workflow,
		ID:       r.ID,
		Status:   s.Status,
		Started:  timeOf(s.Started),
		Finished: timeOf(s.Finished),
		Canceled: s.Canceled || s.LateCancel,
		Error:    s.Outcome.Failure.text(),
		Problem:  s.problem(),
		Parent:   refOf(s.Parent),
		Steps:    []StepInfo{},
	}
	entries := s.entries()
	coldsort.Sort(entries, func(a, b entry) int { return a.Number - b.Number })
	for _, e := range entries {
		info.Steps = append(info.Steps, e.info())
	}
	return info
}

func (e entry) info() StepInfo {
	info := StepInfo{
		Name:     e.Name,
		Kind:     string(e.Kind),
		State:    string(e.State),
		Started:  timeOf(e.Started),
		Finished: timeOf(e.Finished),
		Due:      timeOf(e.Due),
		Failures: e.Failures,
		Error:    e.Outcome.Failure.text(),
		InDoubt:  e.Uncertain && e.State != stepDone,
	}
	if !e.finished() {
		info.Limit = e.Limit
	}
	if e.Kind == kindChild {
		info.Child = refOf(e.To)
	}
	return info
}
