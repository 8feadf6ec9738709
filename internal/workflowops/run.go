// SPDX-License-Identifier: Apache-2.0

package workflowops

import (
	"cmp"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
)

// Errors of a Client.
var (
	ErrNoWorkflows = errors.New("no node has workflows: pass one to service.Main")
	ErrNotFound    = errors.New("no such run")
	ErrFinished    = errors.New("the run has already finished")
	ErrInvalidPage = errors.New("invalid cursor or limit")
	ErrUnavailable = errors.New("runs are temporarily unavailable")
)

func init() {
	banyan.RegisterError("banyan_workflows.not_found", ErrNotFound)
	banyan.RegisterError("banyan_workflows.finished", ErrFinished)
	banyan.RegisterError("banyan_workflows.invalid_page", ErrInvalidPage)
	banyan.RegisterError("banyan_workflows.unavailable", ErrUnavailable)
}

// Statuses are the values of workflow.Status.
var Statuses = []string{"parked", "running", "waiting", "compensating", "completed", "failed", "canceled"}

// MaxPage is the largest limit of a list.
const MaxPage = 100

// Action is what an operator can do to a run.
type Action string

// The actions are methods of workflow.Ref.
const (
	Retry   Action = "retry"
	Cancel  Action = "cancel"
	Abandon Action = "abandon"
	Delete  Action = "delete"
)

// Settlement has the arguments of workflow.Ref.Settle.
type Settlement struct {
	Run, Step string
	Done      bool
	Result    string // JSON, or ""
}

// ValidName reports whether name has the form WORKFLOW/ID.
func ValidName(name string) bool {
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
	Error    string    `json:"error"`
	Problem  string    `json:"problem"`
	Parent   string    `json:"parent"`
	// Step is the unfinished step that began last, and StepError its last error.
	Step      string `json:"step"`
	StepError string `json:"step_error"`
	Steps     []Step `json:"steps,omitempty"` // not in a list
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
}

// Page is a part of a list of runs.
type Page struct {
	Runs []Run
	Next string // the cursor of the next page, or ""
}
