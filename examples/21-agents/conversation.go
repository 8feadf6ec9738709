// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const maxMessage = 2000 // bytes

// Conversation has the key TENANT:NAME. It runs one task at a time.
type Conversation struct {
	Tasks   int    // how many have started
	Task    string // the id of the one that runs
	Pending string // the id of the tool call that waits for a decision
}

// Kind is the kind of an Event.
type Kind string

const (
	kindUser      Kind = "user"
	kindDraft     Kind = "draft" // a piece of the reply that is being written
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
	case c.Task != "":
		return "", errBusy
	}
	c.Tasks++
	c.Task = fmt.Sprintf("%s:%d", key, c.Tasks)
	if err := tasks.Start(self, c.Task, Task{ID: c.Task, Tenant: tenant, Conversation: key}); err != nil {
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
	c.Pending = ""
	return true, tasks.Of(c.Task).Cancel(self)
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
	case kindApproval:
		c.Pending = m.Event.ID
	case kindTool:
		c.Pending = ""
	case kindEnd:
		c.Task, c.Pending = "", ""
	}
	return struct{}{}, publish(self, m.Event)
}

func publish(self *banyan.Self, e Event) error {
	cursor, err := live.Add(self, e)
	if err != nil || e.Kind == kindDraft {
		return err
	}
	e.Live = cursor
	return transcript.Append(self, e)
}

// recent returns the last n events of a transcript, oldest first.
func recent(ctx context.Context, conversation string, n int) ([]Event, error) {
	page, _, err := transcript.Page(ctx, conversation, "", n, place.Newest)
	events := []Event{}
	for _, e := range slices.Backward(page) {
		events = append(events, e.Entry)
	}
	return events, err
}
