// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
	"net/http"
	"regexp"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// User is stored under its name.
type User struct {
	SignedUp bool
	Rooms    []string
	Mentions []Mention // the latest
}

const (
	maxRooms    = 100
	maxMentions = 20
)

var users = place.Entities("user", newUser)

func newUser(context.Context, *banyan.Self) (*User, error) { return &User{}, nil }

var (
	validName = regexp.MustCompile(`^[a-z0-9_]{1,32}$`)

	errInvalidName  = service.Error("invalid_name", http.StatusBadRequest, "a name has 1 to 32 letters a-z, digits or underscores")
	errNameTaken    = service.Error("name_taken", http.StatusConflict, "the name is taken")
	errTooManyRooms = service.Error("too_many_rooms", http.StatusConflict, "you are in too many rooms")
)

// SignUp is the only message that creates a user. All others have IfExists, so none brings an erased user back.
type SignUp struct{}

func (SignUp) Call(u *User, self *banyan.Self) (bool, error) {
	switch name := place.Key(self); {
	case !validName.MatchString(name):
		return false, errInvalidName
	case u.SignedUp || name == assistant:
		return false, errNameTaken
	}
	u.SignedUp = true
	return true, nil
}

// Join goes through the user, so that a room gets Enter and Leave in order.
type Join struct{ Room string }

func (Join) IfExists() bool { return true }

func (m Join) Call(u *User, self *banyan.Self) (bool, error) {
	switch {
	case !validName.MatchString(m.Room):
		return false, errInvalidName
	case slices.Contains(u.Rooms, m.Room):
		return false, nil
	case len(u.Rooms) == maxRooms:
		return false, errTooManyRooms
	}
	u.Rooms = append(u.Rooms, m.Room)
	return true, place.Post(self, rooms.Of(m.Room), Enter{User: place.Key(self)})
}

// Mention points to a message that names the user. It has no text, which its author may erase.
type Mention struct{ Room, Cursor string }

func (Mention) IfExists() bool { return true }

func (m Mention) Cast(u *User, _ *banyan.Self) error {
	u.Mentions = append(u.Mentions, m)
	if len(u.Mentions) > maxMentions {
		u.Mentions = u.Mentions[1:]
	}
	return nil
}

// Erase deletes the user, and has each room delete the user's messages.
type Erase struct{}

func (Erase) IfExists() bool { return true }

func (Erase) Call(u *User, self *banyan.Self) (bool, error) {
	for _, room := range u.Rooms {
		if err := place.Post(self, rooms.Of(room), Leave{User: place.Key(self)}); err != nil {
			return false, err
		}
	}
	return true, place.Delete(self)
}

// unreadByRoom asks each room of a user. A message changes only its room, however many members that has.
func unreadByRoom(ctx context.Context, name string) (map[string]int, error) {
	u, found, err := users.Peek(ctx, name)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, place.ErrNoEntity
	}
	unread := map[string]int{}
	for _, room := range u.Rooms {
		unread[room], err = banyan.Call(ctx, rooms.Of(room), Unread{User: name})
		if err != nil && !isNotMember(err) { // Enter may be on its way
			return nil, err
		}
	}
	return unread, nil
}

// mentionsOf yields the mentions of a user, until the user is erased.
func mentionsOf(ctx context.Context, name string) iter.Seq2[[]Mention, error] {
	return func(yield func([]Mention, error) bool) {
		for u, err := range users.Watch(ctx, name) {
			if err != nil || u == nil || !yield(u.Mentions, nil) {
				return
			}
		}
	}
}
