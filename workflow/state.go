// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// A run is an entity. It stores the steps and ends their waits. It does not call the function: whenever that can
// continue, the entity adds a job. Each handler changes the state, and then calls advance for the consequences.

var byStatus = place.IndexBy("status",
	place.Where(func(s *state) bool { return s.Status != "" }),
	place.Asc(func(s *state) Status { return s.Status }),
	place.Desc(func(s *state) int64 { return s.Started }))

// topLevel is byStatus without the children, except for those that need an operator.
var topLevel = place.IndexBy("top_level",
	place.Where(func(s *state) bool { return s.Status != "" && s.Parent == "" || s.Status == Parked }),
	place.Asc(func(s *state) Status { return s.Status }),
	place.Desc(func(s *state) int64 { return s.Started }))

var runs = place.Entities("banyan_workflow", newState, place.Idle(2*time.Second), byStatus, topLevel,
	placeHooks.Companion(ops.WorkflowServer(opsBackend{})))

func newState(context.Context, *banyan.Self) (*state, error) { return &state{}, nil }

// phase is the state of a run's entity:
//
//	unstarted -> executing   it is started
//	executing -> suspended   all branches wait
//	          -> parked      there is a problem
//	          -> executing   the function has failed, or continues with a new input: another job follows
//	          -> finished    the function has returned, or all steps are undone
//	suspended -> executing   a wait has ended
//	parked    -> executing   it is retried, canceled or settled, or tries whether a deploy has solved the problem
//	any other -> finished    it is abandoned
//
// A run passes through these twice if it compensates. The phase is derived from the stored fields, because nodes of
// earlier releases maintain only those.
type phase uint8

const (
	unstarted phase = iota
	executing
	suspended
	parked
	finished
)

type state struct {
	Status Status // "" while unstarted

	// These are set by the start. Continue replaces Nonce and Input.
	Started int64
	Nonce   string // tells the run from earlier ones with its id
	Input   []byte
	// Fingerprint is that of the first input, or empty if the start had none.
	Fingerprint []byte
	Carried     string
	Keep        time.Duration
	Parent      string // its key
	// Trusted is a time up to which no restore can have lost a signal to the run, or an operator has accepted that. If
	// it is 0, Started applies.
	Trusted int64
	// ParentHasUndo means that a run above this one has a step to undo. A cancellation may set it later.
	ParentHasUndo bool

	Steps   place.Map[string, entry]
	Waits   []wait // one for each step that is waiting, or is blocked and about to be unblocked
	Signals []signal
	Order   int // of the step that has finished last

	Family family

	// Canceled may be set while unstarted, for the run that will start.
	Canceled bool
	// LateCancel means that a cancellation has arrived while the run was compensating. It only shows in Info.
	LateCancel bool
	// MissedCancel is when a cancellation was answered with ErrNotFound. It applies to a start that was on its way.
	MissedCancel int64

	// Outcome is set when the function has returned. With a Failure, the run compensates until it is finished.
	Outcome  outcome
	Finished int64
	// Problem is set while parked. It stays while a job tries again, until that commits a step or another end.
	Problem string

	// Executing means that a job has been added for Epoch. Those of earlier epochs are void.
	Executing bool
	Epoch     int
	// Again means that the function must be called for a change that the job may have missed.
	Again bool
	// NeedsSlot means that the next job must be able to attempt a step, although the run is canceled.
	NeedsSlot bool
	// Hurry means that the job was added before the cancellation, and may be waiting for a permit in vain.
	Hurry bool
	// Commits counts the commits of jobs, so that only one of two attempts at a job can continue.
	Commits int

	// Check is when the run expires, checks its job, or if it is parked tries again. Checks counts those since the
	// last progress.
	Check  int64
	Checks int
	// Timer and Backup are the times of the run's reminders.
	Timer, Backup int64

	// These are calls that have not been answered. There are none unless the run is executing.
	waiters  []banyan.Later[outcome] `place:"-"`
	follower *follower               `place:"-"`

	// formerProblem is the Problem that the current job has cleared, until a step finishes or the job ends. It only
	// keeps a run that parks again at the same point from logging that again.
	formerProblem string `place:"-"`
}

func (s *state) phase() phase {
	switch {
	case s.Started == 0:
		return unstarted
	case s.Finished != 0:
		return finished
	case s.Executing:
		return executing
	case s.Problem != "":
		return parked
	}
	return suspended
}

// Unfinished tells package place that the run must not be deleted.
func (s *state) Unfinished() bool { return s.phase() != unstarted && s.phase() != finished }

func (s *state) compensating() bool { return s.Outcome.Failure != nil }

func (s *state) entries() []entry {
	list := make([]entry, 0, s.Steps.Len())
	for _, e := range s.Steps.All() {
		list = append(list, e)
	}
	return list
}

// hasUndo reports whether the run, or one above it, has a step to undo if it fails.
func (s *state) hasUndo() bool {
	return s.ParentHasUndo || s.hasStep(func(e entry) bool { return e.Undo != nil })
}

func (s *state) hasStep(fits func(entry) bool) bool {
	for _, e := range s.Steps.All() {
		if fits(e) {
			return true
		}
	}
	return false
}

func (s *state) put(e entry) {
	if e.finished() {
		s.Order++
		e.Order = s.Order
		s.Checks = 0
		s.formerProblem = ""
	}
	s.Steps.Set(e.Name, e)
}

// advance delivers signals, adds a job if one is needed, and updates the status and the reminders.
func (s *state) advance(self *banyan.Self) error {
	if s.Unfinished() {
		s.deliverSignals()
		if s.Hurry && s.Executing {
			s.hurry(self)
		}
		if s.Again && !s.Executing {
			if err := s.addJob(self); err != nil {
				return err
			}
		}
	}
	if s.Family.Erased && s.phase() == finished {
		s.answerFollower()
		s.answerWaiters()
		return s.erase(self)
	}
	s.Status = s.status()
	if err := s.setReminders(self); err != nil {
		return err
	}
	s.answerFollower()
	if !s.Executing {
		s.answerWaiters()
	}
	return nil
}

// hurry replaces the job of a canceled run with one that needs no permit. It leaves a running job alone, which may be
// in a step. That job may still return to its queue, so the run checks again soon.
func (s *state) hurry(self *banyan.Self) {
	if placeHooks.JobMayRun(self, jobName(refOf(place.Key(self)).Workflow)) {
		s.Check = after(hurryCheck)
		s.Checks = 0 // these must not lengthen the pause of later checks
		return
	}
	s.Executing = false
	s.Again = true
}

func (s *state) status() Status {
	switch phase := s.phase(); {
	case phase == unstarted:
		return ""
	case phase == finished && s.Outcome.Failure == nil:
		return Completed
	case phase == finished && s.Canceled:
		return Canceled
	case phase == finished:
		return Failed
	case s.problem() != "":
		return Parked
	case s.compensating():
		return Compensating
	case phase == executing:
		return Running
	}
	return Waiting
}

func (s *state) addJob(self *banyan.Self) error {
	s.Again = false
	s.Hurry = false
	d := s.definition(self)
	if d == nil {
		return nil
	}
	tenant, err := d.tenantOf(s.Input)
	// A run must still be able to compensate. Those without a key share one.
	if err != nil && !s.Canceled && !s.compensating() {
		s.park(self, shorten(fmt.Sprintf("the input has no key for LimitBy: fix its function, or cancel the run: %v", err)))
		return nil
	}
	s.Executing = true
	s.Epoch++
	s.checkLater(firstJobCheck)
	t := ticket{Key: place.Key(self), Nonce: s.Nonce, Epoch: s.Epoch, Tenant: tenant}
	t.Stepless = s.Canceled && d.options.Limited && !s.NeedsSlot
	s.NeedsSlot = false
	var opts []place.PostOption
	if d.options.Limited { // it replaces a void job, which would still use up a permit
		opts = append(opts, place.Named("run"))
	}
	if t.Stepless {
		opts = append(opts, placeHooks.SteplessJob())
	}
	return d.job.Enqueue(friend.Of[banyan.Node]().WithCarried(self, s.Carried), t, opts...)
}

// definition returns the run's workflow. If this node has none, it parks the run.
func (s *state) definition(self *banyan.Self) *definition {
	name := refOf(place.Key(self)).Workflow
	if d, ok := definitions.Load(name); ok && hooks.Declared(self, jobName(name)) {
		return d.(*definition)
	}
	s.park(self, fmt.Sprintf("this build has no workflow %q: deploy one that passes it to service.Main, or abandon the run", name))
	return nil
}

func (s *state) park(self *banyan.Self, problem string) {
	// Of several blocked branches, any may be the first to stop the function. Keep the reported problem.
	if known := cmp.Or(s.Problem, s.formerProblem); problem != known && s.isBlockedBy(known) && s.isBlockedBy(problem) {
		problem = known
	}
	if problem != s.Problem && problem != s.formerProblem {
		self.Logger().Error("workflow run parked", "run", place.Key(self), "problem", problem)
	}
	s.Problem = problem
	s.formerProblem = ""
	s.Executing = false
	s.checkLater(firstParkedCheck)
}

// isBlockedBy reports whether a problem is that of a step which is still blocked.
func (s *state) isBlockedBy(problem string) bool {
	if problem == "" {
		return false
	}
	for _, e := range s.Steps.All() {
		if e.State == stepBlocked && len(e.Settled) == 0 && e.blockedProblem() == problem {
			return true
		}
	}
	return false
}

// finish makes s.Outcome final.
func (s *state) finish(self *banyan.Self) error {
	// A wait is left if a deploy has removed its step, or the run is abandoned.
	err := s.interrupt(self, byEnd, everyWait)
	if len(s.Signals) > 0 {
		self.Logger().Warn("workflow run finished with unread signals", "run", place.Key(self), "signals", len(s.Signals))
	}
	s.Signals = nil
	s.Finished = now()
	s.Check = after(s.Keep)
	s.Problem = ""
	s.Executing = false
	s.Again = false
	if s.Parent == "" {
		return err
	}
	return errors.Join(err, s.reportToParent(self))
}

func (s *state) answerWaiters() {
	for _, w := range s.waiters {
		_ = w.Reply(s.result()) // the caller may have left
	}
	s.waiters = nil
}

func (s *state) result() outcome {
	if s.phase() != finished {
		return outcome{}
	}
	return s.Outcome
}
