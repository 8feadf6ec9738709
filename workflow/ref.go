// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Status is the state of a run.
type Status string

// The statuses. The last three are final.
const (
	Running      Status = "running"
	Waiting      Status = "waiting" // for a signal, a time, a retry or a child
	Compensating Status = "compensating"
	Parked       Status = "parked"
	Completed    Status = "completed"
	Failed       Status = "failed"
	Canceled     Status = "canceled"
)

// Finished reports whether the status is final.
func (s Status) Finished() bool { return s == Completed || s == Failed || s == Canceled }

// Ref names a run. Its methods work on any node, and on a client of service.Dial.
type Ref struct {
	Workflow string `json:"workflow"`
	ID       string `json:"id"`
}

// Info describes a run.
type Info struct {
	Workflow string    `json:"workflow"`
	ID       string    `json:"id"`
	Status   Status    `json:"status"`
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	// Error is that of the function. Problem says why the run is parked.
	Error   string     `json:"error,omitempty"`
	Problem string     `json:"problem,omitempty"`
	Parent  Ref        `json:"parent,omitzero"`
	Steps   []StepInfo `json:"steps"` // in the order in which they began
}

// Ref returns the run that i describes.
func (i Info) Ref() Ref { return Ref{i.Workflow, i.ID} }

// StepInfo describes a step of a run.
type StepInfo struct {
	Name     string    `json:"name"`
	Kind     string    `json:"kind"`  // step, call, sleep, signal or child
	State    string    `json:"state"` // running, waiting, ready, blocked, done or failed
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	Due      time.Time `json:"due,omitzero"` // of a wait or the next attempt
	Failures int       `json:"failures,omitempty"`
	Error    string    `json:"error,omitempty"` // the last one
	Child    Ref       `json:"child,omitzero"`
}

// String returns WORKFLOW/ID.
func (r Ref) String() string { return r.Workflow + "/" + r.ID }

func refOf(key string) (r Ref) {
	r.Workflow, r.ID, _ = strings.Cut(key, "/")
	return r
}

func (r Ref) wrap(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("workflow: %s %.200q: %w", operation, r, err)
}

// command is a message that can be called or posted.
type command interface {
	banyan.Query[*state, bool]
	banyan.Note[*state]
}

func send[M command](ctx context.Context, to Ref, m M, opts ...banyan.CallOption) error {
	switch {
	case to.ID == "" || len(to.ID) > 128:
		return fmt.Errorf("%w: the id of a run has 1 to 128 bytes", place.ErrInvalidEntityKey)
	case place.InTurn(ctx):
		return place.Post(ctx, runs.Of(to.String()), m)
	}
	_, err := banyan.Call(ctx, runs.Of(to.String()), m, opts...)
	return err
}

// Cancel makes the run's waits and further steps return [ErrCanceled], and cancels its children. The run may still
// complete: no attempt is interrupted, and one with an unknown outcome is retried if it is a call or the run has an
// [Undo]. In a turn, Cancel is like [Workflow.Start]. Otherwise its errors include [ErrNotFound] and [ErrFinished].
func (r Ref) Cancel(ctx context.Context) error {
	return r.wrap("cancel", send(ctx, r, control{actionCancel}))
}

// Retry calls the function of an unfinished run now. A step that waits for a retry runs at once, and one that has
// parked the run gets new attempts. Otherwise it is like Cancel.
func (r Ref) Retry(ctx context.Context) error {
	return r.wrap("retry", send(ctx, r, control{actionRetry}))
}

// Abandon is like Cancel, but finishes the run at once, and undoes nothing more. It is for a parked run that you have
// settled by other means.
func (r Ref) Abandon(ctx context.Context) error {
	return r.wrap("abandon", send(ctx, r, control{actionAbandon}))
}

// Get describes the run, or returns [ErrNotFound].
func (r Ref) Get(ctx context.Context) (Info, error) {
	s, found, err := runs.Peek(ctx, r.String())
	if err != nil || !found || s.Status == "" {
		return Info{}, r.wrap("get", cmp.Or(err, ErrNotFound))
	}
	return s.info(r), nil
}

// Watch yields the run as it changes, from when it has started until it has finished. A slow reader skips changes.
func (r Ref) Watch(ctx context.Context) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		for s, err := range runs.Watch(ctx, r.String()) {
			if err != nil {
				yield(Info{}, r.wrap("watch", err))
				return
			}
			if s != nil && s.Status != "" && (!yield(s.info(r), nil) || s.Status.Finished()) {
				return
			}
		}
	}
}

// wait asks the entity while that is awake anyway, which costs less than a watch.
func (r Ref) wait(ctx context.Context) (outcome, error) {
	if o, err := banyan.Call(ctx, runs.Of(r.String()), awaitPause{}); err == nil && o.known() {
		return o, nil
	}
	for s, err := range runs.Watch(ctx, r.String()) {
		if err != nil {
			return outcome{}, err
		} else if s != nil && s.Status.Finished() {
			return s.Outcome, nil
		}
	}
	return outcome{}, context.Cause(ctx)
}

// List returns up to limit runs with a status, newest first. With "" it returns all, grouped by status. cursor is ""
// for the first page, and next is "" on the last.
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
	info := Info{Workflow: r.Workflow, ID: r.ID, Status: s.Status,
		Started: timeOf(s.Started), Finished: timeOf(s.Finished), Problem: s.Problem,
		Error: s.Outcome.Failure.text(), Parent: refOf(s.Parent), Steps: []StepInfo{}}
	entries := s.entries()
	slices.SortFunc(entries, func(a, b entry) int { return a.Number - b.Number })
	for _, e := range entries {
		step := StepInfo{Name: e.Name, Kind: string(e.Kind), State: string(e.State), Started: timeOf(e.Started),
			Finished: timeOf(e.Finished), Due: timeOf(e.Due), Failures: e.Failures, Error: e.Outcome.Failure.text()}
		if e.Kind == kindChild {
			step.Child = refOf(e.To)
		}
		info.Steps = append(info.Steps, step)
	}
	return info
}
