// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Room has the members. Its messages are in the log, which is not loaded with it.
type Room struct {
	Members  place.Map[string, Member]
	Messages int    // that have ever been said
	Question string // the id of the one that the assistant is answering, or ""
}

// Member is a user in a room.
type Member struct {
	Read int // the value of Room.Messages up to which the user has read
	// Sent counts the messages since Window.
	Window time.Time
	Sent   int
}

// Message is an entry of a room's history.
type Message struct {
	User, Text string
	Edited     bool
}

const (
	maxText = 2000
	// A member can say rateLimit messages in rateWindow.
	rateLimit  = 20
	rateWindow = 10 * time.Second
	// maxNotified bounds the posts that one message causes.
	maxNotified = 10
)

var (
	history = place.Log[Message]("history", place.Keep(90*24*time.Hour))
	rooms   = place.Entities("room", newRoom, history)

	mentioned = regexp.MustCompile(`@([a-z0-9_]+)`)

	errNotMember   = service.Error("not_member", http.StatusForbidden, "you are not a member of the room")
	errNotAuthor   = service.Error("not_author", http.StatusForbidden, "only its author can change a message")
	errInvalidText = service.Error("invalid_text", http.StatusBadRequest, "a message has 1 to 2,000 bytes")
	errTooFast     = service.Error("too_fast", http.StatusTooManyRequests, "you are sending too fast")
)

func newRoom(context.Context, *banyan.Self) (*Room, error) { return &Room{}, nil }

func isNotMember(err error) bool { return errors.Is(err, errNotMember) }

func (r *Room) member(user string) (Member, error) {
	m, found := r.Members.Get(user)
	if !found {
		return m, errNotMember
	}
	return m, nil
}

// admit checks that a user may write a text now, and counts it.
func (r *Room) admit(user, text string) error {
	m, err := r.member(user)
	if err != nil {
		return err
	}
	if text == "" || len(text) > maxText {
		return errInvalidText
	}
	if time.Since(m.Window) > rateWindow {
		m.Window, m.Sent = time.Now(), 0
	}
	if m.Sent == rateLimit {
		return errTooFast
	}
	m.Sent++
	r.Members.Set(user, m)
	return nil
}

// publish adds a message to the history, and notifies the members that it mentions.
func (r *Room) publish(self *banyan.Self, m Message) (cursor string, err error) {
	r.Messages++
	cursor, err = history.Add(self, m)
	if err != nil {
		return "", err
	}
	var notified []string
	for _, match := range mentioned.FindAllStringSubmatch(m.Text, maxNotified) {
		user := match[1]
		if _, isMember := r.Members.Get(user); !isMember || slices.Contains(notified, user) {
			continue
		}
		notified = append(notified, user)
		if err := place.Post(self, users.Of(user), Mention{Room: place.Key(self), Cursor: cursor}); err != nil {
			return "", err
		}
	}
	return cursor, nil
}

type Enter struct{ User string }

func (m Enter) Cast(r *Room, _ *banyan.Self) error {
	r.Members.Set(m.User, Member{Read: r.Messages})
	return nil
}

// Say replies with the cursor of the message.
type Say struct{ User, Text string }

func (m Say) Call(r *Room, self *banyan.Self) (string, error) {
	if err := r.admit(m.User, m.Text); err != nil {
		return "", err
	}
	return r.publish(self, Message{User: m.User, Text: m.Text})
}

// Edit changes a message, or with an empty text deletes it.
type Edit struct{ User, Cursor, Text string }

func (m Edit) Call(r *Room, self *banyan.Self) (bool, error) {
	old, err := history.Get(self, m.Cursor)
	switch {
	case err != nil:
		return false, err
	case old.User != m.User || m.User == assistant:
		return false, errNotAuthor
	case m.Text == "":
		return true, history.Delete(self, m.Cursor)
	}
	if err := r.admit(m.User, m.Text); err != nil {
		return false, err
	}
	return true, history.Replace(self, m.Cursor, Message{User: m.User, Text: m.Text, Edited: true})
}

type MarkRead struct{ User string }

func (m MarkRead) Call(r *Room, _ *banyan.Self) (bool, error) {
	member, err := r.member(m.User)
	if err != nil {
		return false, err
	}
	member.Read = r.Messages
	r.Members.Set(m.User, member)
	return true, nil
}

// Unread is a difference of two counters, so a message need not be posted to each member.
type Unread struct{ User string }

func (Unread) ReadOnly() bool { return true }

func (m Unread) Call(r *Room, _ *banyan.Self) (int, error) {
	member, err := r.member(m.User)
	if err != nil {
		return 0, err
	}
	return r.Messages - member.Read, nil
}
