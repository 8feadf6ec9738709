// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
)

// Errors of a Workflows.
var (
	ErrNoWorkflows     = errors.New("no node has workflows: pass one to service.Main")
	ErrNoRun           = errors.New("no such run")
	ErrRunFinished     = errors.New("the run has already finished")
	ErrInvalidPage     = errors.New("invalid cursor or limit")
	ErrRunsUnavailable = errors.New("runs are temporarily unavailable")
)

func init() {
	banyan.RegisterError("banyan_workflows.not_found", ErrNoRun)
	banyan.RegisterError("banyan_workflows.finished", ErrRunFinished)
	banyan.RegisterError("banyan_workflows.invalid_page", ErrInvalidPage)
	banyan.RegisterError("banyan_workflows.unavailable", ErrRunsUnavailable)
}

// RunStatuses are the values of workflow.Status.
var RunStatuses = []string{"parked", "running", "waiting", "compensating", "completed", "failed", "canceled"}

// MaxRuns is the largest limit of a list.
const MaxRuns = 100

// RunAction is what an operator can do to a run.
type RunAction string

// The actions are methods of workflow.Ref.
const (
	RetryRun   RunAction = "retry"
	CancelRun  RunAction = "cancel"
	AbandonRun RunAction = "abandon"
	DeleteRun  RunAction = "delete"
)

// Settlement has the arguments of workflow.Ref.Settle.
type Settlement struct {
	Run, Step string
	Done      bool
	Result    string // JSON, or ""
}

// ValidRunName reports whether name has the form WORKFLOW/ID.
func ValidRunName(name string) bool {
	workflow, id, _ := strings.Cut(name, "/")
	return workflow != "" && len(workflow) <= 64 && id != "" && len(id) <= 128 && utf8.ValidString(name)
}

// Run is workflow.Info. Its JSON form is the output of the command, and a contract.
type Run struct {
	Name     string    `json:"name"` // WORKFLOW/ID
	Status   string    `json:"status"`
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	Canceled bool      `json:"canceled"`
	Paused   bool      `json:"paused,omitempty"` // it has not finished, and an operator has paused its workflow
	Error    string    `json:"error"`
	Problem  string    `json:"problem"`
	Parent   string    `json:"parent"`
	// Step is the unfinished step that began last, and StepError its last error.
	Step      string `json:"step"`
	StepError string `json:"step_error"`
	StepLimit string `json:"step_limit,omitempty"` // the shared limit that Step is waiting for
	Steps     []Step `json:"steps,omitempty"`      // not in a list
	// Children has up to maxChildRuns of ChildCount children. It omits those from before a workflow.Continue.
	Children   []ChildRun `json:"children,omitempty"`
	ChildCount int        `json:"child_count,omitempty"`
	// Values is set only by Workflows.GetWithValues.
	Values *Values `json:"values,omitempty"`
}

// ChildRun is a child run, with the step of its parent that has started it.
type ChildRun struct {
	Name  string `json:"name"` // WORKFLOW/ID
	Step  string `json:"step"`
	State string `json:"state"` // of the step
}

const maxChildRuns = 10

// AddChild counts a child. It keeps the latest ones, but drops those that are done before any other.
func (r *Run) AddChild(c ChildRun) {
	r.ChildCount++
	r.Children = append(r.Children, c)
	if len(r.Children) > maxChildRuns {
		i := max(slices.IndexFunc(r.Children, func(c ChildRun) bool { return c.State == "done" }), 0)
		r.Children = slices.Delete(r.Children, i, i+1)
	}
}

// Cause is the error to show in a list. If a step has parked the run, its own error is shorter than the problem.
func (r Run) Cause() string {
	if r.StepError != "" && strings.HasSuffix(r.Problem, r.StepError) {
		return r.StepError
	}
	return cmp.Or(r.Problem, r.StepError, r.Error)
}

// Step is workflow.StepInfo.
type Step struct {
	Name     string    `json:"name"`
	Kind     string    `json:"kind"`
	State    string    `json:"state"`
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	Due      time.Time `json:"due,omitzero"`
	Failures int       `json:"failures"`
	Error    string    `json:"error"`
	InDoubt  bool      `json:"in_doubt"`
	Child    string    `json:"child"`
	// ChildProblem says why the child is parked. It is set only for the first few children that have not finished.
	ChildProblem string `json:"child_problem,omitempty"`
	// Limit is the shared limit that the step has been waiting for since Queued, or "".
	Limit  string    `json:"limit,omitempty"`
	Queued time.Time `json:"queued,omitzero"`
	Waited LimitWait `json:"waited,omitzero"`  // the last such wait that is over
	Signal string    `json:"signal,omitempty"` // the one that the step has received
	// Attempts lacks OmittedAttempts after the first. A stored step may have none.
	Attempts        []Attempt `json:"attempts,omitempty"`
	OmittedAttempts int       `json:"omitted_attempts,omitempty"`
}

// LimitWait is a wait for a shared limit. Its Limit is "" for none.
type LimitWait struct {
	Limit    string    `json:"limit"`
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished"`
}

// AttemptNumber returns the number of Attempts[i], counted from 1.
func (s Step) AttemptNumber(i int) int {
	if i == 0 {
		return 1
	}
	return 1 + s.OmittedAttempts + i
}

// Attempt is one call of the function of a step.
type Attempt struct {
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
	State    string    `json:"state"` // running, done, failed, or interrupted at an unknown time
	Error    string    `json:"error,omitempty"`
}

// RunPage is a part of a list of runs.
type RunPage struct {
	Runs []Run
	Next string // the cursor of the next page, or ""
}
