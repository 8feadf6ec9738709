// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// The entity of a run stores its steps and ends its waits. It runs no code of the program: whenever the function can
// continue, the entity adds a job. Each handler changes the state, and then calls settle for the consequences.

var byStatus = place.IndexBy("status",
	place.Where(func(s *state) bool { return s.Status != "" }),
	place.Asc(func(s *state) Status { return s.Status }),
	place.Desc(func(s *state) int64 { return s.Started }))

var runs = place.Entities("banyan_workflow", func(context.Context, *banyan.Self) (*state, error) { return &state{}, nil },
	place.Transactional(), place.Idle(2*time.Second), byStatus)

// jobs has a *place.Job[ticket] by workflow. It serves only to add jobs; each node runs its own declaration.
var jobs sync.Map

func jobName(workflow string) string { return "workflow/" + workflow }

// ticket is the argument of a job.
type ticket struct {
	Key, Nonce string
	Epoch      int
}

type state struct {
	Status            Status // "" if only signals have arrived
	Started, Finished int64
	Nonce             string // tells the run from earlier ones with its id
	Input             []byte
	Carried           string
	Keep              time.Duration
	Parent            string // its key

	Steps   place.Map[string, entry]
	Waits   []wait // the steps in stepWaiting
	Signals []signal
	Order   int // of the step that has finished last

	Canceled bool
	// Outcome is set when the function has returned. With a Failure, the run compensates until Finished is set.
	Outcome outcome
	Problem string

	// Executing means that the job of Epoch exists; all others are void. Again means that it has missed a change.
	// Commits counts its commits, so that only one of two attempts at the job can continue.
	Executing, Again bool
	Epoch, Commits   int

	// Check is when the run expires, looks after its job, or tries whether a deploy has solved its problem. Checks
	// counts those since the last progress. Timer is the time of the reminder.
	Check, Timer int64
	Checks       int

	waiters []banyan.Later[outcome] `place:"-"` // only while Executing
}

// Unfinished tells package place that the run must not be deleted.
func (s *state) Unfinished() bool { return s.Started != 0 && s.Finished == 0 }

// wait has the fields of an entry that decide when it continues.
type wait struct {
	Name, To string
	Kind     stepKind
	Due      int64
}

func (s *state) entries() (list []entry) {
	for _, e := range s.Steps.All() {
		list = append(list, e)
	}
	return list
}

func (s *state) put(e entry) {
	if e.finished() {
		s.Order, s.Checks = s.Order+1, 0
		e.Order = s.Order
	}
	s.Steps.Set(e.Name, e)
}

// resume ends the waits for which end returns true, with its outcome. A step that was waiting for a retry becomes
// ready.
func (s *state) resume(end func(wait) (outcome, bool)) {
	s.Waits = slices.DeleteFunc(s.Waits, func(w wait) bool {
		o, over := end(w)
		if over {
			e, _ := s.Steps.Get(w.Name)
			if e.State, e.Due, s.Again = stepReady, 0, true; !w.isRetry() {
				e.finish(o)
			}
			s.put(e)
		}
		return over
	})
}

func (w wait) isRetry() bool { return w.Kind == kindStep || w.Kind == kindCall }

// interrupt ends the given waits for a cancellation. A child is canceled, and still reports its outcome.
func (s *state) interrupt(self *banyan.Self, which func(wait) bool) (err error) {
	s.resume(func(w wait) (outcome, bool) {
		if which(w) && w.Kind == kindChild {
			err = errors.Join(err, place.Post(self, runs.Of(w.To), control{actionCancel}))
		}
		return failed(ErrCanceled), which(w) && w.Kind != kindChild
	})
	return err
}

func everyWait(wait) bool { return true }

func (s *state) takeSignal(w wait) (o outcome, _ bool) {
	i := slices.IndexFunc(s.Signals, func(m signal) bool { return w.Kind == kindSignal && m.Name == w.To })
	if i >= 0 {
		o.Value = s.Signals[i].Value
		s.Signals = slices.Delete(s.Signals, i, i+1)
	}
	return o, i >= 0
}

// settle delivers signals, adds a job if one is needed, and updates the status and the reminder.
func (s *state) settle(self *banyan.Self) (err error) {
	if s.Started != 0 && s.Finished == 0 {
		if s.resume(s.takeSignal); s.Again && !s.Executing {
			err = s.addJob(self)
		}
		switch {
		case s.Problem != "":
			s.Status = Parked
		case s.Outcome.Failure != nil:
			s.Status = Compensating
		case s.Executing:
			s.Status = Running
		default:
			s.Status = Waiting
		}
	}
	next := s.Check
	for _, w := range s.Waits {
		if w.Due != 0 && (next == 0 || w.Due < next) {
			next = w.Due
		}
	}
	if next != s.Timer && next == 0 {
		err = errors.Join(err, place.Remind(self, "timer", time.Time{}, nil))
	} else if next != s.Timer {
		err = errors.Join(err, place.Remind(self, "timer", timeOf(next), tick{next}))
	}
	if s.Timer = next; err == nil && !s.Executing {
		s.answerWaiters()
	}
	return err
}

func (s *state) answerWaiters() {
	for _, w := range s.waiters {
		_ = w.Reply(s.result()) // the caller may have left
	}
	s.waiters = nil
}

func (s *state) result() outcome {
	if s.Finished == 0 {
		return outcome{}
	}
	return s.Outcome
}

func (s *state) addJob(self *banyan.Self) error {
	s.Again = false
	job := s.job(self)
	if job == nil {
		return nil
	}
	s.Executing, s.Epoch = true, s.Epoch+1
	s.checkLater(time.Minute)
	return job.Enqueue(banyan.WithCarried(self, s.Carried), ticket{place.Key(self), s.Nonce, s.Epoch})
}

// job returns the job type of the run's workflow. If this node has none, it parks the run.
func (s *state) job(self *banyan.Self) *place.Job[ticket] {
	name := refOf(place.Key(self)).Workflow
	if job, ok := jobs.Load(name); ok && place.Declared(self, jobName(name)) {
		return job.(*place.Job[ticket])
	}
	s.park(self, fmt.Sprintf("this build has no workflow %q: deploy one that passes it to service.Main, or abandon the run", name))
	return nil
}

// checkLater backs off exponentially.
func (s *state) checkLater(first time.Duration) {
	s.Check = after(min(first<<min(s.Checks, 10), time.Hour))
}

func (s *state) park(self *banyan.Self, problem string) {
	if problem != s.Problem {
		self.Logger().Error("workflow run parked", "run", place.Key(self), "problem", problem)
	}
	s.Problem, s.Executing = problem, false
	s.checkLater(5 * time.Second)
}

// finish makes s.Outcome final.
func (s *state) finish(self *banyan.Self) error {
	err := s.interrupt(self, everyWait) // those that a deploy has removed, or of an abandoned run
	if len(s.Signals) > 0 && s.Outcome.Failure == nil {
		self.Logger().Warn("workflow run completed with unread signals", "run", place.Key(self), "signals", len(s.Signals))
	}
	s.Finished, s.Check, s.Problem, s.Executing, s.Again, s.Signals = now(), after(s.Keep), "", false, false, nil
	switch {
	case s.Outcome.Failure == nil:
		s.Status = Completed
	case s.Canceled:
		s.Status = Canceled
	default:
		s.Status = Failed
	}
	if s.Parent != "" {
		err = errors.Join(err, place.Post(self, runs.Of(s.Parent), childFinished{place.Key(self), s.Outcome}))
	}
	return err
}

type stepKind string

const (
	kindStep   stepKind = "step"
	kindCall   stepKind = "call"
	kindSleep  stepKind = "sleep"
	kindSignal stepKind = "signal"
	kindChild  stepKind = "child"
)

// stepState also says who may change an entry: the entity while it is waiting or blocked, and otherwise the job.
type stepState string

const (
	stepReady   stepState = "ready"
	stepRunning stepState = "running" // an attempt may be under way
	stepWaiting stepState = "waiting"
	stepBlocked stepState = "blocked" // until an operator retries
	stepDone    stepState = "done"
	stepFailed  stepState = "failed"
)

// entry is what a run stores of a step. All stored times are Unix microseconds, or 0.
type entry struct {
	Name              string
	Kind              stepKind
	State             stepState
	Number, Order     int // ranks among the steps of the run: by start, and once finished by finish
	Started, Finished int64
	Due               int64   // while waiting
	Outcome           outcome // before the step has finished, of the last attempt

	// To is the signal, the callee or the child. Input is stored if a repeat or an undo must use the same.
	To    string
	Input []byte
	Keep  time.Duration // of a child

	// Failures are counted from Since. Uncertain means that an attempt may have had an effect. Round counts the changes
	// of the step's id. Decisive means that the outcome matters to a canceled run: see mustFinish.
	Failures, Round     int
	Since               int64
	Uncertain, Decisive bool

	Undo *undoRecord // nil if the step began without one
}

// undoRecord is empty except for UndoCall.
type undoRecord struct {
	To      string
	Message []byte
}

func (e entry) finished() bool { return e.State == stepDone || e.State == stepFailed }

// mustFinish reports whether a step continues in a canceled run, because its outcome decides what to undo.
func (e entry) mustFinish() bool { return e.inDoubt() && e.Decisive }

// inDoubt also covers a step that is being retried, whose error may hide an effect.
func (e entry) inDoubt() bool { return e.Uncertain || e.Kind == kindStep && e.Failures > 0 }

func (e *entry) finish(o outcome) {
	if e.State, e.Outcome, e.Due, e.Finished = stepDone, o, 0, now(); o.Failure != nil {
		e.State = stepFailed
	}
}

func (e entry) size() int {
	n := 600 + len(e.Input) + len(e.Outcome.Value) + 2*len(e.Outcome.Failure.text())
	if e.Undo != nil {
		n += len(e.Undo.Message)
	}
	return n
}

// outcome is an encoded value or an error.
type outcome struct {
	Value   []byte
	Failure *failure
}

func (o outcome) known() bool { return len(o.Value) > 0 || o.Failure != nil }

type failure struct {
	Text    string
	Encoded []byte // empty if that was not possible
}

func failed(err error) outcome {
	f := &failure{Text: shorten(fmt.Sprint(err))}
	if data, _ := place.Encode(err); len(data) <= 16<<10 { // without it, the text remains
		f.Encoded = data
	}
	return outcome{Failure: f}
}

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), 2000)], "?") }

func (f *failure) err() error {
	if err, invalid := place.Decode[error](f.Encoded); err != nil && invalid == nil {
		return err
	}
	return errors.New(f.Text)
}

func (f *failure) text() string {
	if f == nil {
		return ""
	}
	return f.Text
}

func now() int64 { return time.Now().UnixMicro() }

// after returns the time at which d has passed. It rounds up, so that no wait ends early.
func after(d time.Duration) int64 {
	if d <= 0 {
		return now()
	}
	return time.Now().Add(d).Add(time.Microsecond - 1).UnixMicro()
}

func since(t int64) time.Duration { return time.Since(time.UnixMicro(t)) }

func timeOf(t int64) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(t).UTC()
}
