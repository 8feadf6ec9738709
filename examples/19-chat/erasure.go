// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Leave removes a user who has been erased, and then the user's messages.
type Leave struct{ User string }

func (m Leave) Cast(r *Room, self *banyan.Self) error {
	r.Members.Delete(m.User)
	return purges.Add(self, Departure{Room: place.Key(self), User: m.User, At: time.Now()})
}

// Departure has a time, because somebody else may take the name.
type Departure struct {
	Room, User string
	At         time.Time
}

var purges = place.Jobs("purge", purge, place.JobTimeout(time.Hour), place.RetryFor(30*24*time.Hour))

// purge reads the history outside the room, which stays free for other messages meanwhile.
func purge(ctx context.Context, d Departure) error {
	for cursor := ""; ; {
		page, next, err := history.Page(ctx, d.Room, cursor, 200, place.Oldest)
		if err != nil {
			return err
		}
		var theirs []string
		for _, e := range page {
			if e.Entry.User == d.User && !e.Time.After(d.At) {
				theirs = append(theirs, e.Cursor)
			}
		}
		if len(theirs) > 0 {
			_, err = banyan.Call(ctx, rooms.Of(d.Room), Purge{Cursors: theirs})
		}
		if err != nil || next == "" {
			return err
		}
		cursor = next
	}
}

// Purge deletes messages.
type Purge struct{ Cursors []string }

// Idempotent lets a retry of the job send the messages that are left, in place of those that it has deleted.
func (Purge) Idempotent() bool { return true }

func (m Purge) Call(_ *Room, self *banyan.Self) (bool, error) {
	for _, cursor := range m.Cursors {
		if err := history.Delete(self, cursor); err != nil {
			return false, err
		}
	}
	return true, nil
}
