// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// pickySink refuses each batch that has a text beginning with "bad", until it is fixed.
type pickySink struct {
	events
	fixed atomic.Bool
}

func (s *pickySink) load(_ context.Context, batch []place.Logged[string]) error {
	for _, e := range batch {
		if strings.HasPrefix(e.Entry, "bad") && !s.fixed.Load() {
			return place.Permanent(errors.New("the sink refuses it"))
		}
	}
	for _, e := range batch {
		s.add(describeLogged(e))
	}
	return nil
}

// lettersBySender returns the dead letters of a cluster.
func lettersBySender(t *testing.T, ctx context.Context) map[string]place.DeadLetter {
	t.Helper()
	letters := map[string]place.DeadLetter{}
	for letter, err := range place.At(banyan.NodeOf(ctx).Name()).DeadLetters(ctx) {
		must(t, err)
		letters[letter.From] = letter
	}
	return letters
}

func TestFailingEntryHoldsUpOnlyItsKey(t *testing.T) {
	rooms := newChatRooms()
	var sink pickySink
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, operator := c.On(0), nodeOf(c, 0)
		c.Move(rooms.kind, "a", 1)
		rooms.say(t, c, "a", "a1", "bad a", "a2")
		rooms.say(t, c, "b", "bad b", "b1")
		rooms.say(t, c, "c", "c1")
		c.Pass(time.Minute)
		sink.expect(t, "a1", "c1")

		c.Kill(1)
		rooms.say(t, c, "c", "c2")
		c.Pass(time.Minute)
		letters := lettersBySender(t, ctx)
		if a := letters["room:a"]; len(letters) != 2 || a.Name != "consumer/sink" || !strings.Contains(a.Error, "refuses") {
			t.Fatalf("got the dead letters %+v", letters)
		}
		stats, err := operatorOf(c, c.Where(rooms.kind, "a")).Consumers(ctx)
		if err != nil || stats[0].Held != 2 {
			t.Errorf("got %+v, %v, want 2 held keys", stats, err)
		}

		must(t, operator.DiscardDeadLetter(ctx, letters["room:a"].ID))
		c.Pass(time.Minute)
		sink.expect(t, "a1", "c1", "c2", "a2")
		sink.fixed.Store(true)
		must(t, operator.RetryDeadLetter(ctx, letters["room:b"].ID))
		c.Pass(time.Minute)
		sink.expect(t, "a1", "c1", "c2", "a2", "bad b", "b1")
		if letters := lettersBySender(t, ctx); len(letters) > 0 {
			t.Errorf("got the dead letters %+v", letters)
		}
	}, rooms.kind, rooms.log.Consume("sink", sink.load))
}

func TestConsumerIsPausedLikeAJob(t *testing.T) {
	rooms := newChatRooms()
	var sink pickySink
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, operator := c.On(0), nodeOf(c, 0)
		must(t, operator.PauseJobs(ctx, "consumer/sink"))
		c.Pass(10 * time.Second)
		rooms.say(t, c, "a", "one")
		c.Move(rooms.kind, "a", 2)
		c.Pass(time.Minute)
		sink.expect(t)
		c.Move(rooms.kind, "a", 1)
		c.Pass(time.Second)
		if stats, err := operatorOf(c, 1).Consumers(ctx); err != nil || !stats[0].Paused || stats[0].Lag < time.Minute {
			t.Errorf("got %+v, %v, want a paused consumer that is a minute behind", stats, err)
		}
		must(t, operator.ResumeJobs(ctx, "consumer/sink"))
		c.Pass(10 * time.Second)
		sink.expect(t, "one")
	}, rooms.kind, rooms.log.Consume("sink", sink.load))
}

func TestErasingAFailingEntryReleasesItsKey(t *testing.T) {
	rooms := newChatRooms()
	var sink pickySink
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		cursors := rooms.say(t, c, "a", "bad", "next")
		c.Pass(time.Minute)
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error { return rooms.log.Delete(self, cursors[0]) })
		c.Pass(time.Minute)
		sink.expect(t, "next", "delete "+cursors[0])
		if letters := lettersBySender(t, c.On(0)); len(letters) > 0 {
			t.Errorf("got the dead letters %+v", letters)
		}
	}, rooms.kind, rooms.log.Consume("sink", sink.load))
}

// A holder that stores its position before it knows all held keys would make the next one skip their entries.
func TestHeldKeysSurviveMovesWithoutAnAttempt(t *testing.T) {
	rooms := newChatRooms()
	var sink pickySink
	consumer := rooms.log.Consume("sink", func(ctx context.Context, batch []place.Logged[string]) error {
		if slices.ContainsFunc(batch, func(e place.Logged[string]) bool { return e.Key == "z" }) && !sink.fixed.Load() {
			return errors.New("try again")
		}
		return sink.load(ctx, batch)
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, operator := c.On(0), nodeOf(c, 0)
		c.Move(rooms.kind, "a", 0)
		rooms.say(t, c, "z", "retried")
		rooms.say(t, c, "a", "bad")
		c.Pass(10 * time.Second)
		must(t, operator.PauseJobs(ctx, "consumer/sink"))
		for node := range 3 {
			c.Move(rooms.kind, "a", node)
			c.Pass(10 * time.Second)
		}
		sink.fixed.Store(true)
		must(t, operator.ResumeJobs(ctx, "consumer/sink"))
		c.Pass(time.Minute)
		sink.expect(t, "retried")
	}, rooms.kind, consumer)
}

func TestSplitMovesTheLettersOfAConsumer(t *testing.T) {
	rooms := newChatRooms()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		rooms.say(t, c, "a", "bad")
		c.Pass(time.Minute)
		_, err := nodeOf(c, 0).Reshard(c.On(0), "room", 4)
		must(t, err)
		c.Pass(time.Minute)
		var ids []string
		for letter, err := range nodeOf(c, 0).DeadLetters(c.On(0)) {
			must(t, err)
			ids = append(ids, letter.ID)
		}
		if len(ids) != 1 {
			t.Errorf("got the dead letters %q, want one", ids)
		}
	}, rooms.kind, rooms.log.Consume("sink", new(pickySink).load))
}

// While a consumer waits, entries are erased, replaced and reach their age.
func TestConsumerThatHasWaitedGetsThePresentContent(t *testing.T) {
	needs.Time(t)
	rooms := newChatRooms(place.Keep(time.Hour))
	var sink pickySink
	var down atomic.Bool
	var refusals atomic.Int32
	consumer := rooms.log.Consume("sink", func(ctx context.Context, batch []place.Logged[string]) error {
		if down.Load() {
			refusals.Add(1)
			return place.NotNow(errors.New("maintenance"), 3*time.Hour)
		}
		return sink.load(ctx, batch)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		had := rooms.say(t, c, "a", "typo")[0]
		c.Pass(time.Minute)
		down.Store(true)
		secret := rooms.say(t, c, "a", "secret")[0]
		c.Pass(time.Minute)
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error {
			return errors.Join(rooms.log.Delete(self, secret), rooms.log.Replace(self, had, "fixed"))
		})
		c.Pass(2 * time.Hour)
		down.Store(false)
		c.Pass(2 * time.Hour)
		sink.expect(t, "typo", "delete "+secret, "replace "+had+" fixed")
		rooms.expect(t, c.On(0), "a")
		if refusals.Load() != 1 {
			t.Errorf("the consumer was called %d times during its pause", refusals.Load())
		}
	}, rooms.kind, consumer)
}

var writeLogSample = flag.String("write-log-sample", "", "file to which TestBackupHasEditsAndHolds writes its backup")

// TestBackupHasEditsAndHolds restores edits, a held key and its dead letter: from a new backup, and from a sample of
// the stored format.
func TestBackupHasEditsAndHolds(t *testing.T) {
	rooms := newChatRooms()
	var backup []byte
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		cursors := rooms.say(t, c, "a", "bad", "typo", "regret")
		rooms.say(t, c, "b", "consumed")
		c.Pass(time.Minute)
		inTurn(t, c, rooms.kind.Of("a"), func(self *banyan.Self) error {
			return errors.Join(rooms.log.Replace(self, cursors[1], "fixed"), rooms.log.Delete(self, cursors[2]))
		})
		c.Pass(time.Minute)
		backup = backUp(t, c)
	}, rooms.kind, rooms.log.Consume("sink", new(pickySink).load))
	if *writeLogSample != "" {
		must(t, os.WriteFile(*writeLogSample, backup, 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-log-edits.backup")
	must(t, err)
	for _, backup := range [][]byte{backup, sample} {
		var sink pickySink
		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			pass(20 * time.Second)
			sink.expect(t)
			rooms.expect(t, ctx, "a", "bad", "fixed")
			must(t, place.At(banyan.Atom(three[0])).DiscardDeadLetter(ctx, lettersBySender(t, ctx)["room:a"].ID))
			pass(20 * time.Second)
			got := sink.all()
			if len(got) != 3 || got[0] != "fixed" || !strings.HasPrefix(got[1], "replace ") || !strings.HasPrefix(got[2], "delete ") {
				t.Errorf("the consumer got %q, want an entry and two edits", got)
			}
		}, restoring(backup), rooms.kind, rooms.log.Consume("sink", sink.load))
	}
}
