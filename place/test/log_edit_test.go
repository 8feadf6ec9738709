// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// chatRooms is a kind with a log of texts.
type chatRooms struct {
	kind *place.Kind[*fund]
	log  *place.KeyLog[string]
}

func newChatRooms(opts ...place.LogOption) chatRooms {
	log := place.Log[string]("history", opts...)
	return chatRooms{place.Entities("room", zeroState[fund], place.Transactional(), place.Shards(1), log), log}
}

// say adds texts in one turn, and returns their cursors.
func (r chatRooms) say(t *testing.T, c *servicetest.Cluster, key string, texts ...string) (cursors []string) {
	t.Helper()
	inTurn(t, c, r.kind.Of(key), func(self *banyan.Self) error {
		cursors = nil
		for _, text := range texts {
			cursor, err := r.log.Add(self, text)
			if err != nil {
				return err
			}
			cursors = append(cursors, cursor)
		}
		return nil
	})
	return cursors
}

func (r chatRooms) expect(t *testing.T, ctx context.Context, key string, want ...string) {
	t.Helper()
	page, _, err := r.log.Page(ctx, key, "", 100, place.Oldest)
	must(t, err)
	var got []string
	for _, e := range page {
		got = append(got, e.Entry)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the log of %q has %q, want %q", key, got, want)
	}
}

// follow records what a follower gets, until ctx is done.
func (r chatRooms) follow(ctx context.Context, key, cursor string) *events {
	var got events
	go func() {
		for e, err := range r.log.Follow(ctx, key, cursor) {
			if err == nil {
				got.add(describeLogged(e))
			}
		}
	}()
	return &got
}

func describeLogged(e place.Logged[string]) string {
	switch {
	case e.Deletes != "":
		return "delete " + e.Deletes
	case e.Replaces != "":
		return "replace " + e.Replaces + " " + e.Entry
	}
	return e.Entry
}

func TestEditsReachFollowersAndConsumers(t *testing.T) {
	rooms := newChatRooms()
	var consumed events
	consumer := rooms.log.Consume("search", func(_ context.Context, batch []place.Logged[string]) error {
		for _, e := range batch {
			consumed.add(describeLogged(e))
		}
		return nil
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, cancel := context.WithCancel(c.On(1))
		defer cancel()
		cursors := rooms.say(t, c, "a", "first-secret", "second-secret", "third")
		all, lastTwo, fromEnd := rooms.follow(ctx, "a", ""), rooms.follow(ctx, "a", place.Last(2)), rooms.follow(ctx, "a", place.Last(0))
		c.Pass(time.Second)

		failed := turnOf(c.On(0), rooms.kind.Of("a"), func(_ *fund, self *banyan.Self) error {
			return errors.Join(rooms.log.Delete(self, cursors[2]), errors.New("no"))
		})
		if failed == nil {
			t.Error("the turn did not fail")
		}
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error {
			err := errors.Join(rooms.log.Replace(self, cursors[0], "edited"), rooms.log.Delete(self, cursors[1]))
			if got, err := rooms.log.Get(self, cursors[0]); got != "edited" || err != nil {
				t.Errorf("the turn reads its own replacement as %q, %v", got, err)
			}
			if err := rooms.log.Replace(self, cursors[1], "back"); !errors.Is(err, place.ErrNoEntry) {
				t.Errorf("replacing a deleted entry returned %v", err)
			}
			return errors.Join(err, rooms.log.Delete(self, cursors[1]))
		})
		c.Pass(time.Second)

		edits := []string{"replace " + cursors[0] + " edited", "delete " + cursors[1]}
		everything := append([]string{"first-secret", "second-secret", "third"}, edits...)
		all.expect(t, everything...)
		consumed.expect(t, everything...)
		lastTwo.expect(t, everything[1:]...)
		fromEnd.expect(t, edits...)
		rooms.expect(t, c.Dial("cli@sim"), "a", "edited", "third")
		if bytes.Contains(backUp(t, c), []byte("-secret")) {
			t.Error("a row still has the old content")
		}

		for e := range rooms.log.Follow(ctx, "a", cursors[2]) { // the first edit
			err := turnOf(ctx, rooms.kind.Of("a"), func(_ *fund, self *banyan.Self) error { return rooms.log.Delete(self, e.Cursor) })
			if !errors.Is(err, place.ErrInvalidPage) {
				t.Errorf("Delete with the cursor of an edit returned %v", err)
			}
			break
		}

		returning := rooms.follow(ctx, "a", cursors[1]) // the entry of its cursor is gone
		c.Pass(time.Second)
		returning.expect(t, everything[2:]...)
	}, rooms.kind, consumer)
}

func TestCursorIsValidOnlyWhereItCameFrom(t *testing.T) {
	rooms := newChatRooms()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		otherDatabase := "1" + rooms.say(t, c, "a", "here")[0][1:] // a cursor begins with the time at which its database was created
		for name, cursor := range map[string]string{"key": rooms.say(t, c, "b", "there")[0], "database": otherDatabase} {
			if _, _, err := rooms.log.Page(c.On(0), "a", cursor, 10, place.Oldest); !errors.Is(err, place.ErrInvalidPage) {
				t.Errorf("Page with a cursor of another %s returned %v", name, err)
			}
			ctx, cancel := context.WithTimeout(c.On(0), time.Minute)
			for _, err := range rooms.log.Follow(ctx, "a", cursor) {
				if !errors.Is(err, place.ErrInvalidPage) {
					t.Errorf("Follow with a cursor of another %s yielded %v", name, err)
				}
			}
			cancel()
			inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error {
				if err := rooms.log.Replace(self, cursor, "changed"); err == nil {
					t.Errorf("Replace took a cursor of another %s", name)
				}
				return nil
			})
		}
		rooms.expect(t, c.On(0), "a", "here")
		rooms.expect(t, c.On(0), "b", "there")
	}, rooms.kind)
}

func TestRestoredKeyHasItsLogAsEdited(t *testing.T) {
	rooms := newChatRooms()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		cursors := rooms.say(t, c, "a", "one", "two", "three")
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error {
			return errors.Join(rooms.log.Replace(self, cursors[0], "ONE"), rooms.log.Delete(self, cursors[1]))
		})
		backup := backUp(t, c)
		must(t, rooms.kind.Delete(c.On(0), "a"))
		c.Pass(time.Minute)
		_, err := restoreKey(t, c, backup, "room", "a", place.RestoreOptions{})
		must(t, err)
		rooms.expect(t, c.On(0), "a", "ONE", "three")
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error { return rooms.log.Delete(self, cursors[2]) })
		rooms.expect(t, c.On(0), "a", "ONE")
	}, rooms.kind)
}

func TestRepeatedRestoreCompletesTheLog(t *testing.T) {
	needs.Time(t)
	const entries = 20 // several requests
	rooms := newChatRooms()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		var last string
		for range entries {
			last = rooms.say(t, c, "a", strings.Repeat("x", 200<<10))[0]
		}
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error { return rooms.log.Replace(self, last, "edited") })
		backup := backUp(t, c)
		must(t, rooms.kind.Delete(ctx, "a"))
		c.Pass(time.Minute)

		interrupted, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for ; interrupted.Err() == nil; pass(100 * time.Microsecond) {
				if page, _, _ := rooms.log.Page(ctx, "a", "", 1, place.Oldest); len(page) > 0 {
					cancel()
				}
			}
		}()
		for e := range place.ReadBackup(bytes.NewReader(backup), "room", func(string) bool { return true }) {
			_, _ = nodeOf(c, 0).Restore(interrupted, e, place.RestoreOptions{})
		}
		c.Pass(time.Second)
		_, err := restoreKey(t, c, backup, "room", "a", place.RestoreOptions{})
		must(t, err)
		if page, _, err := rooms.log.Page(ctx, "a", "", 1, place.Newest); err != nil || page[0].Cursor != last {
			t.Errorf("the last entry has not been restored: %v", err)
		}
	}, rooms.kind)
}

type (
	euroEntry struct{ Euros float64 }
	centEntry struct{ Cents int64 }
)

func (e *centEntry) Restore(_ int, data []byte) error {
	var old struct{ Euros *float64 }
	err := place.ReadFields(data, &old)
	if old.Euros != nil {
		e.Cents = int64(*old.Euros * 100)
	}
	return err
}

func TestEntriesAreConvertedByRestore(t *testing.T) {
	old, next := place.Log[euroEntry]("history"), place.Log[centEntry]("history")
	oldKind := place.Entities("logged", zeroState[fund], place.Transactional(), place.Shards(1), old)
	nextKind := place.Entities("logged", zeroState[fund], place.Transactional(), place.Shards(1), next, place.Drop("history:Euros"))
	var consumed events
	consumer := next.Consume("sum", func(_ context.Context, batch []place.Logged[centEntry]) error {
		for _, e := range batch {
			consumed.add(fmt.Sprint(e.Entry.Cents))
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, oldKind.Of("a"), func(self *banyan.Self) error { return old.Append(self, euroEntry{2.5}) })
		must(t, c.Update(0, nextKind, consumer))
		c.Pass(time.Second)
		consumed.expect(t, "250")
		for _, ctx := range []context.Context{c.On(0), c.Dial("cli@sim")} {
			if page, _, err := next.Page(ctx, "a", "", 1, place.Oldest); err != nil || page[0].Entry.Cents != 250 {
				t.Errorf("got %v, %v, want 250 cents", page, err)
			}
		}
	}, oldKind)
}

// A client has no history of the types, but it has the declaration.
func TestClientReadsConvertedState(t *testing.T) {
	old, next := build[euroEntry](), build[centEntry](place.Drop("Euros"))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, old, func(s *euroEntry) { s.Euros = 2.5 })
		must(t, c.Update(0, next))
		if s, _, err := next.Peek(c.Dial("cli@sim"), "ann"); err != nil || s.Cents != 250 {
			t.Errorf("got %v, %v, want 250 cents", s, err)
		}
	}, old)
}

// Most of these entries reach the followers with the notice of their commit. The large ones are read.
func TestFollowersGetWhatPagesHave(t *testing.T) {
	rooms := newChatRooms()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		const count = 30
		followed := make([][]place.Logged[string], 4)
		var followers sync.WaitGroup
		for i, ctx := range []context.Context{c.On(0), c.On(1), c.On(2), c.Dial("cli@sim")} {
			followers.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // less than the interval of polls
				defer cancel()
				for e, err := range rooms.log.Follow(ctx, "a", "") {
					if err == nil {
						followed[i] = append(followed[i], e)
					}
				}
			})
		}
		for i := range count {
			text := strconv.Itoa(i)
			if i%10 == 5 {
				text = strings.Repeat(text, 20<<10)
			}
			rooms.say(t, c, "a", text, "")
			c.Pass(time.Duration(i%3) * 20 * time.Millisecond)
		}
		followers.Wait()
		page, _, err := rooms.log.Page(c.On(0), "a", "", 100, place.Oldest)
		must(t, err)
		for i, got := range followed {
			if len(got) != 2*count || !slices.Equal(got, page) {
				t.Errorf("the %d entries of follower %d differ from the %d of a page", len(got), i, len(page))
			}
		}
	}, rooms.kind)
}
