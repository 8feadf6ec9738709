// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const (
	maxMessage = 2000 // bytes
	pageSize   = 50   // events of the transcript
	firstCheck = time.Minute
)

// Conversation has the key TENANT:NAME. It runs one task at a time.
type Conversation struct {
	Tasks   int    // how many have started
	Task    string // the id of the one that runs
	Pending string // the id of the tool call that waits for a decision
	Draft   Event  // the reply so far
}

// Kind is the kind of an Event.
type Kind string

const (
	kindUser      Kind = "user"
	kindDraft     Kind = "draft"   // a piece of the reply that is being written
	kindPartial   Kind = "partial" // the draft of a reply that was cut short
	kindAssistant Kind = "assistant"
	kindApproval  Kind = "approval"
	kindTool      Kind = "tool"
	kindEnd       Kind = "end"
)

// Event is something that has happened in a conversation.
type Event struct {
	Kind Kind   `json:"kind"`
	Text string `json:"text"`
	ID   string `json:"id,omitempty"`   // the request of a draft, or the tool call of an approval
	Live string `json:"live,omitempty"` // in the transcript: the event's cursor in the log live
}

var (
	live       = place.Log[Event]("live", place.Keep(time.Hour)) // all events
	transcript = place.Log[Event]("transcript")                  // all but the drafts

	conversations = place.Entities("conversation", func(context.Context, *banyan.Self) (*Conversation, error) {
		return &Conversation{}, nil
	}, live, transcript)
)

var (
	errKey     = service.Error("agents_key", http.StatusBadRequest, "invalid conversation: use TENANT:NAME")
	errMessage = service.Error("agents_message", http.StatusBadRequest, "invalid message: send 1 to 2,000 bytes of text")
	errBusy    = service.Error("agents_busy", http.StatusConflict, "the agent is working: wait, or stop it")
	errDecided = service.Error("agents_decided", http.StatusConflict, "the tool call does not wait for a decision")
)

// Say starts a task, and returns its id.
type Say struct{ Text string }

func (m Say) Call(c *Conversation, self *banyan.Self) (string, error) {
	key := place.Key(self)
	tenant, name, _ := strings.Cut(key, ":")
	switch {
	case tenant == "" || name == "":
		return "", errKey
	case m.Text == "" || len(m.Text) > maxMessage:
		return "", errMessage
	case c.abandoned(self):
		if err := c.end(self, "abandoned"); err != nil {
			return "", err
		}
	case c.Task != "":
		return "", errBusy
	}
	c.Tasks++
	c.Task = fmt.Sprintf("%s:%d", key, c.Tasks)
	if err := tasks.Start(self, c.Task, Task{ID: c.Task, Tenant: tenant, Conversation: key}); err != nil {
		return "", err
	}
	if err := checkAfter(self, firstCheck); err != nil {
		return "", err
	}
	return c.Task, publish(self, Event{Kind: kindUser, Text: m.Text})
}

// Stop cancels the task, and reports whether there was one.
type Stop struct{}

func (Stop) Call(c *Conversation, self *banyan.Self) (bool, error) {
	if c.Task == "" {
		return false, nil
	}
	run := tasks.Of(c.Task)
	info, err := run.Get(self)
	if info.Status.Finished() {
		return true, c.end(self, "abandoned")
	}
	if errors.Is(err, workflow.ErrNotFound) { // it has not started yet, or was abandoned and deleted
		return true, errors.Join(run.Cancel(self), c.end(self, "stopped"))
	}
	c.Pending = ""
	return true, run.Cancel(self)
}

// Decide approves or rejects a tool call.
type Decide struct {
	ID       string
	Approved bool
}

func (m Decide) Call(c *Conversation, self *banyan.Self) (struct{}, error) {
	if c.Pending == "" || m.ID != c.Pending {
		return struct{}{}, errDecided
	}
	if c.abandoned(self) {
		return struct{}{}, c.end(self, "abandoned")
	}
	c.Pending = ""
	return struct{}{}, decision(m.ID).Send(self, tasks.Of(c.Task), m.Approved)
}

// Report is an event from a task.
type Report struct {
	Task  string
	Event Event
}

func (m Report) Call(c *Conversation, self *banyan.Self) (struct{}, error) {
	if m.Task != c.Task { // a late draft
		return struct{}{}, nil
	}
	switch m.Event.Kind {
	case kindDraft:
		if m.Event.ID != c.Draft.ID { // a retry starts its reply again
			c.Draft = Event{Kind: kindPartial, ID: m.Event.ID}
		}
		c.Draft.Text += m.Event.Text
	case kindAssistant:
		c.Draft = Event{}
	case kindApproval:
		c.Pending = m.Event.ID
	case kindTool:
		c.Pending = ""
	case kindEnd:
		return struct{}{}, c.end(self, m.Event.Text)
	}
	return struct{}{}, publish(self, m.Event)
}

// Check is a reminder that repeats while a task runs, because a run that an operator abandons reports nothing.
// It backs off exponentially, since a task may wait for days.
type Check struct{ Delay time.Duration }

func (m Check) Cast(c *Conversation, self *banyan.Self) error {
	if c.abandoned(self) {
		return c.end(self, "abandoned")
	}
	return checkAfter(self, 2*m.Delay)
}

func checkAfter(self *banyan.Self, delay time.Duration) error {
	return place.Remind(self, "check", time.Now().Add(delay), Check{delay})
}

// abandoned reports whether the task's run has finished without a report. After an error, the next Check asks again.
func (c *Conversation) abandoned(self *banyan.Self) bool {
	if c.Task == "" {
		return false
	}
	info, err := tasks.Of(c.Task).Get(self)
	return err == nil && info.Status.Finished()
}

// end frees the conversation for the next task. The transcript keeps what the user has seen of an unfinished reply.
func (c *Conversation) end(self *banyan.Self, outcome string) error {
	if c.Draft.Text != "" {
		if err := publish(self, c.Draft); err != nil {
			return err
		}
	}
	*c = Conversation{Tasks: c.Tasks}
	return errors.Join(place.Cancel(self, "check"), publish(self, Event{Kind: kindEnd, Text: outcome}))
}

func publish(self *banyan.Self, e Event) error {
	cursor, err := live.Add(self, e)
	if err != nil || e.Kind == kindDraft {
		return err
	}
	e.Live = cursor
	return transcript.Append(self, e)
}

// Excerpt is a part of a transcript.
type Excerpt struct {
	Events  []Event `json:"events"`  // oldest first
	Earlier string  `json:"earlier"` // the cursor for the events before these, or "" if there are none
}

// excerpt returns the n events before a cursor of the transcript, or the last n if the cursor is "".
func excerpt(ctx context.Context, conversation, before string, n int) (Excerpt, error) {
	page, earlier, err := transcript.Page(ctx, conversation, before, n, place.Newest)
	events := []Event{}
	for _, e := range slices.Backward(page) {
		events = append(events, e.Entry)
	}
	return Excerpt{events, earlier}, err
}
