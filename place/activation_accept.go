// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/turn"
)

// With SavedEvery and SavedOnMove, a save comes too late to refuse a value that would not read back equal. So the turn
// that stores one fails, and the fields that can hold one are set back: see codec.Tracker.Accept. As in other modes,
// the process crashes if the turn has no caller to tell. It saves first, so that no acknowledged change is lost.

// unaccepted returns the tracker that has yet to accept the changes of the open turn, or nil.
func (a *activation) unaccepted() *codec.Tracker {
	fields, _ := a.saved.(*fieldState)
	if fields == nil || !fields.NeedsAccept() {
		return nil
	}
	if !a.open || a.readOnly || a.frozen || a.deleting || a.work().accepted {
		return nil
	}
	return fields.Tracker
}

func (a *activation) notAccepted(err error) error {
	return fmt.Errorf("place: %q: %w", a.name, unsavable(err))
}

// acceptBeforeReply returns what to send in place of a reply that the open turn gives to a call of the turn handled.
func (a *activation) acceptBeforeReply(r turn.Reply, handled uint64) turn.Reply {
	tracker := a.unaccepted()
	if tracker == nil || handled != a.turn {
		return r
	}
	if err := tracker.Accept(); err != nil {
		a.work().replyRefused = true
		return replaced{r, a.notAccepted(err)}
	}
	// A handler that defers can reply before it returns, and a machine takes its transition after the reply.
	mayDefer := a.defers.Load() || a.work().writingCall == "" // defers is set only for a user's call
	a.work().accepted = !mayDefer && a.machine == nil
	return r
}

// acceptAndComplete is complete for a turn whose changes may not have been accepted yet.
func (a *activation) acceptAndComplete() error {
	tracker := a.unaccepted()
	if tracker == nil {
		return a.complete()
	}
	err := tracker.Accept()
	if err == nil {
		return a.complete()
	}
	refusal := a.notAccepted(err)
	if err := tracker.Reject(); err != nil {
		return errors.Join(refusal, err)
	}
	if a.work().replyRefused && a.machine == nil { // a machine may have begun a transition
		return a.complete()
	}
	if a.isTerminating() { // the state from before Terminate is saved, and there is no crash to report
		logqueue.Of(a.tenure.p.node).Error("changes of Terminate were refused", "name", a.name, "error", refusal)
		return refusal
	}
	a.saveNow = true
	return errors.Join(refusal, a.complete())
}

func (a *activation) isTerminating() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase >= terminating
}
