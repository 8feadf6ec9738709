// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/shardrows"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// These tests are about the own work of an entity that is not stored.

// courierPing changes nothing.
type courierPing struct{}

func init() { banyan.RegisterCast[courierPing]("%courier_ping") }

func (courierPing) Cast(*courierLog, *banyan.Self) error { return nil }

func expectAnchors(t *testing.T, c *servicetest.Cluster, want int) {
	t.Helper()
	rows := storedRowsWhere(t, c.On(0), func(r shardrows.Row) bool { return r.Family == "anchor" })
	if len(rows) != want {
		t.Errorf("got %d anchors, want %d", len(rows), want)
	}
}

func (w ownWork) turn(t *testing.T, c *servicetest.Cluster, key string, f func(*banyan.Self) error) {
	t.Helper()
	must(t, turnOf(c.On(0), w.kind.Of(key), func(_ *courierLog, self *banyan.Self) error { return f(self) }))
}

func TestOwnWorkLeavesNoRows(t *testing.T) {
	job := place.Jobs("chore", func(ctx context.Context, outcome string) error {
		switch {
		case outcome == "reply":
			return place.Reply(ctx, courierPing{})
		case outcome == "failure":
			return place.Permanent(errDeclined)
		case outcome == "retry" && place.Attempt(ctx) == 1:
			return errDeclined
		}
		return nil
	}, place.OnFailure(func(string, error) courierPing { return courierPing{} }))
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		w := ownWork{place.Entities("courier", zeroState[courierLog], mode, place.Shards(1)), job}
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			w.turn(t, c, "k", func(self *banyan.Self) error {
				return errors.Join(job.Add(self, "success"), job.Add(self, "reply"), job.Add(self, "failure"), job.Add(self, "retry"),
					job.Add(self, "reply", place.Named("done")),
					job.Add(self, "reply", place.Named("replaced"), place.After(time.Hour)),
					job.Add(self, "reply", place.Named("canceled"), place.After(time.Hour)),
					place.Post(self, w.kind.Of("k"), courierPing{}),
					banyan.Cast(self, w.kind.Of("k"), courierPing{}))
			})
			expectNotes(t, c, w.kind, "k")
			w.turn(t, c, "k", func(self *banyan.Self) error {
				return errors.Join(job.Add(self, "success", place.Named("replaced")), place.Cancel(self, "canceled"))
			})
			c.Pass(time.Minute)
			expectNotes(t, c, w.kind, "k")
			expectAnchors(t, c, 0)
		}, w.kind, job, servicetest.FewShards())
	}
}

func TestDeletionDropsOnlyEarlierOwnWork(t *testing.T) {
	w := newOwnWork(place.Transactional())
	add := func(text string) func(*banyan.Self) error {
		return func(self *banyan.Self) error { return w.job.Add(self, text, place.After(time.Minute)) }
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, key := range []string{"deletes itself", "deletes itself too", "stored", "again", "pruned"} {
			w.turn(t, c, key, add("before"))
		}
		w.turn(t, c, "deletes itself", place.Delete)

		must(t, banyan.Cast(c.On(0), w.kind.Of("stored"), courierNote{"note"}))
		w.turn(t, c, "stored", add("while stored"))
		w.turn(t, c, "stored", place.Delete)

		must(t, w.kind.Delete(c.On(0), "again"))
		c.Pass(30 * time.Second)
		w.turn(t, c, "again", add("after"))

		w.turn(t, c, "pruned", func(self *banyan.Self) error {
			return place.Remind(self, "r", time.Now().Add(time.Hour), courierNote{"reminder"})
		})
		w.turn(t, c, "pruned", func(self *banyan.Self) error { return place.Cancel(self, "r") })
		if n, err := w.kind.Prune(c.On(0)); n != 1 || err != nil {
			t.Errorf("Prune deleted %d entities: %v", n, err)
		}

		c.Pass(2 * time.Minute)
		expectNotes(t, c, w.kind, "deletes itself")
		expectNotes(t, c, w.kind, "deletes itself too", "before")
		expectNotes(t, c, w.kind, "stored")
		expectNotes(t, c, w.kind, "again", "after")
		expectNotes(t, c, w.kind, "pruned", "before")
		expectAnchors(t, c, 0)
	}, w.kind, w.job, servicetest.FewShards())
}

func TestExpiryDropsOwnWorkFromBeforeTheFirstWrite(t *testing.T) {
	w := newOwnWork(place.ExpireAfter(time.Minute))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		w.turn(t, c, "k", func(self *banyan.Self) error { return w.job.Add(self, "reply", place.After(3*time.Minute)) })
		must(t, banyan.Cast(c.On(0), w.kind.Of("k"), courierNote{"note"}))
		c.Pass(3*time.Minute + 10*time.Second)
		expectNotes(t, c, w.kind, "k")
		expectAnchors(t, c, 0)
	}, w.kind, w.job, servicetest.FewShards())
}

func TestDeadLetterOfAbsentEntityKeepsItsReply(t *testing.T) {
	var fixed atomic.Bool
	job := place.Jobs("fragile", func(ctx context.Context, text string) error {
		if !fixed.Load() {
			return place.Permanent(errDeclined)
		}
		return place.Reply(ctx, courierNote{text})
	})
	w := ownWork{place.Entities("courier", zeroState[courierLog], place.Shards(1)), job}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, key := range []string{"retried", "discarded", "deleted"} {
			w.turn(t, c, key, func(self *banyan.Self) error { return job.Add(self, "reply") })
		}
		c.Pass(10 * time.Second)
		must(t, w.kind.Delete(c.On(0), "deleted"))
		expectAnchors(t, c, 2)
		fixed.Store(true)
		for _, letter := range allDeadLetters(t, c) {
			if letter.From == "courier:discarded" {
				must(t, nodeOf(c, 0).DiscardDeadLetter(c.On(0), letter.ID))
			} else {
				must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letter.ID))
			}
		}
		c.Pass(time.Minute)
		expectNotes(t, c, w.kind, "retried", "reply")
		expectNotes(t, c, w.kind, "deleted")
		expectAnchors(t, c, 0)
	}, w.kind, job, servicetest.FewShards())
}

func TestAnchorsThatExceedACommit(t *testing.T) {
	w := newOwnWork(place.Transactional())
	add := func(jobs int) func(*banyan.Self) error {
		return func(self *banyan.Self) (err error) {
			for i := 0; i < jobs && err == nil; i++ {
				err = w.job.Add(self, strconv.Itoa(i), place.After(time.Hour))
			}
			return err
		}
	}
	key := strings.Repeat("k", 200) // the longest, which has the largest anchors
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		w.turn(t, c, key, add(3500))
		w.turn(t, c, key, add(3500))
		w.turn(t, c, "next", add(1))
		expectAnchors(t, c, 7001)
		w.turn(t, c, key, place.Delete)
		expectAnchors(t, c, 1)

		w.turn(t, c, key, add(3950))
		expectAnchors(t, c, 1)
		if _, found, err := w.kind.Peek(c.On(0), key); !found || err != nil {
			t.Errorf("a turn whose anchors do not fit has not stored its entity: %v", err)
		}
	}, w.kind, w.job, servicetest.FewShards())
}

func TestPostCanceledAfterRestartLeavesNoAnchor(t *testing.T) {
	w := ownWork{kind: place.Entities("courier", zeroState[courierLog], place.Shards(1))}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), place.AllWork))
		w.turn(t, c, "k", func(self *banyan.Self) error {
			return place.Post(self, w.kind.Of("k"), courierPing{}, place.Named("ping"))
		})
		c.Kill(0)
		must(t, c.Restart(0))
		expectAnchors(t, c, 1)
		w.turn(t, c, "k", func(self *banyan.Self) error { return place.Cancel(self, "ping") })
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), place.AllWork))
		c.Pass(5 * time.Minute)
		expectAnchors(t, c, 0)
	}, w.kind, servicetest.FewShards())
}
