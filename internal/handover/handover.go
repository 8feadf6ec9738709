// SPDX-License-Identifier: Apache-2.0

package handover

import "time"

const (
	// ReplyGrace is how long a key that is out of service waits for deferred replies, if it has already waited for
	// them in Quieting.
	ReplyGrace = time.Second
	// ReplyPoll is the interval at which deferred replies are counted.
	ReplyPoll = 50 * time.Millisecond
)

// Goal is what should become of a process.
type Goal uint8

const (
	Stay   Goal = iota
	Move        // its successor is ready, and can inherit its casts
	Retire      // it must stop, and has no such successor
	Expire      // it seems to be idle, and stops if it still is after its current turn
)

// Phase is how far a stop has got.
type Phase uint8

const (
	Serving     Phase = iota
	Quieting          // it still serves, and waits for a moment without deferred replies
	Finishing         // it stops after its current turn
	Fencing           // it still handles messages, and waits for the fence
	Draining          // it handles what was queued at the fence
	Replying          // it still handles messages, and waits for its deferred replies
	Stopping          // the request to stop is in its mailbox
	Terminating       // Terminate runs
	Parked            // Terminate has returned, and it waits for the fence
	Released          // it exits, and leaves its casts
	Killed
)

// Report is the last thing that the process has said.
type Report uint8

const (
	Nothing    Report = iota
	Declined          // it has messages that cannot go to a successor
	Drained           // it has reached the mark
	Terminates        // it has begun Terminate
	Parks
)

// Action is what the caller must do.
type Action uint8

const (
	Wait     Action = iota // until a fact changes, or until Step.Until
	Depart                 // stop it after its current turn, and park it after Terminate
	Resume                 // it keeps serving: forget its report
	Withdraw               // stop publishing its PID, and begin the fence
	Mark                   // queue a mark behind its backlog
	Stop                   // queue a request to stop
	Release                // let the parked process exit
	Kill
)

// Step is the result of a decision. After any action but Wait, the caller asks again.
type Step struct {
	Action Action
	Until  time.Time // of Wait; zero if no time matters
}

// Facts are the input of a decision.
type Facts struct {
	Now      time.Time
	Goal     Goal
	Urgent   bool          // its node is draining, so a turn cannot take forever
	Shutdown time.Duration // 0: kill it at once

	Report     Report
	Fenced     bool
	Owed       int    // deferred replies
	Goroutines int    // of Self.Go
	Handled    uint64 // messages, since its start
}

// State is that of one process. The zero value is Serving.
type State struct {
	Phase     Phase
	Since     time.Time // when the phase began, or the last progress was seen
	Handled   uint64    // at Since
	Withdrawn bool
	Quieted   bool // it has been through Quieting
	Expiring  bool // it stops because it is idle
}

// Next returns the next state, and what to do.
func (s State) Next(f Facts) (State, Step) {
	switch {
	case s.Phase >= Released:
		return s, Step{}
	case s.Phase == Serving:
		return s.begin(f)
	case f.Report == Parks && s.Phase < Parked:
		return s.enter(Parked, f).Next(f)
	case f.Report == Terminates && s.Phase < Terminating:
		return s.enter(Terminating, f).Next(f)
	case !s.Withdrawn && (s.Phase == Fencing || s.Phase == Parked || f.Goal == Retire):
		s.Withdrawn = true
		return s, Step{Action: Withdraw}
	}
	switch s.Phase {
	case Quieting:
		return s.quiet(f)
	case Finishing:
		return s.finish(f)
	case Fencing:
		if !f.Fenced {
			return s, Step{}
		}
		return s.enter(Draining, f), Step{Action: Mark}
	case Draining:
		if f.Report == Drained {
			return s.enter(Replying, f).Next(f)
		}
		return s.killIfStalled(f)
	case Replying:
		return s.reply(f)
	case Stopping:
		return s.killIfStalled(f)
	case Terminating:
		return s.killIfLate(f)
	default:
		return s.park(f)
	}
}

func (s State) enter(next Phase, f Facts) State {
	s.Phase, s.Since, s.Handled = next, f.Now, f.Handled
	return s
}

func (s State) begin(f Facts) (State, Step) {
	switch {
	case f.Goal == Stay:
		return s, Step{}
	case f.Goal == Expire:
		s.Expiring = true
		return s.enter(Finishing, f), Step{Action: Depart}
	case f.Shutdown == 0:
		return s.enter(Killed, f), Step{Action: Kill}
	case f.Goal == Move:
		return s.enter(Quieting, f).Next(f)
	}
	return s.enter(Fencing, f).Next(f)
}

// maxQuiet bounds Quieting for a longer Shutdown. Calls that overlap leave no quiet moment, so the process then stops
// taking new ones, and has its Shutdown to reply.
const maxQuiet = 5 * time.Second

func (s State) quiet(f Facts) (State, Step) {
	switch {
	case f.Goal == Retire || s.Withdrawn:
		return s.enter(Fencing, f).Next(f)
	case f.Goal == Stay:
		return State{}, Step{}
	case f.Owed > 0 && f.Shutdown > maxQuiet && f.Now.Sub(s.Since) >= maxQuiet:
		return s.enter(Fencing, f).Next(f)
	case s.awaitsReplies(f, f.Shutdown):
		return s, poll(f)
	}
	s.Quieted = true
	return s.enter(Finishing, f), Step{Action: Depart}
}

func (s State) finish(f Facts) (State, Step) {
	switch {
	case f.Report == Declined && s.Expiring && !s.Withdrawn:
		return State{}, Step{Action: Resume}
	case f.Report == Declined:
		s.Expiring = false
		return s.enter(Fencing, f).Next(f)
	case f.Urgent || s.Withdrawn:
		return s.killIfLate(f)
	}
	return s, Step{} // the key is still in service, and nothing else waits for it
}

func (s State) reply(f Facts) (State, Step) {
	limit := f.Shutdown
	if s.Quieted {
		limit = min(limit, ReplyGrace)
	}
	if s.awaitsReplies(f, limit) {
		return s, poll(f)
	}
	return s.enter(Stopping, f), Step{Action: Stop}
}

func (s State) park(f Facts) (State, Step) {
	if !f.Fenced {
		return s, Step{}
	}
	if f.Goroutines > 0 && s.awaitsReplies(f, min(f.Shutdown, ReplyGrace)) { // no handler can reply any more
		return s, poll(f)
	}
	return s.enter(Released, f), Step{Action: Release}
}

func (s State) awaitsReplies(f Facts, limit time.Duration) bool {
	return f.Owed > 0 && f.Now.Sub(s.Since) < limit
}

func poll(f Facts) Step { return Step{Until: f.Now.Add(ReplyPoll)} }

func (s State) killIfStalled(f Facts) (State, Step) {
	if f.Handled != s.Handled {
		s = s.enter(s.Phase, f)
	}
	return s.killIfLate(f)
}

func (s State) killIfLate(f Facts) (State, Step) {
	if deadline := s.Since.Add(f.Shutdown); f.Now.Before(deadline) {
		return s, Step{Until: deadline}
	}
	return s.enter(Killed, f), Step{Action: Kill}
}
