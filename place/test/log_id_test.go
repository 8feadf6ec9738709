// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestEntryKeepsItsID(t *testing.T) {
	var consumed events
	history := place.Log[string]("history")
	kind := place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(1), history)
	sink := history.Consume("sink", func(_ context.Context, batch []place.Logged[string]) error {
		for _, e := range batch {
			if e.Replaces == "" {
				consumed.add(e.ID)
			}
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, ann := c.On(0), kind.Of("ann")
		var cursor string
		ids := func() (list []string) {
			c.Pass(3 * time.Second)
			page, _, err := history.Page(ctx, "ann", "", 10, place.Oldest)
			must(t, err)
			for _, e := range page {
				list = append(list, e.ID)
				cursor = e.Cursor
			}
			return list
		}
		inTurn(t, c, ann, func(self *banyan.Self) error {
			return remindWith(self, time.Second, func(_ *fund, self *banyan.Self) error {
				return errors.Join(history.Append(self, "invoice"), history.Append(self, "invoice"))
			})
		})
		beforeReminder := backUp(t, c)
		first := ids()
		if len(first) != 2 || first[0] == first[1] {
			t.Fatalf("got the ids %q, want two", first)
		}

		inTurn(t, c, ann, func(self *banyan.Self) error { return history.Replace(self, cursor, "corrected") })
		withEntries := backUp(t, c)
		inTurn(t, c, ann, place.Delete)
		_, err := restoreKey(t, c, withEntries, "fund", "ann", place.RestoreOptions{})
		must(t, err)
		if got := ids(); !slices.Equal(got, first) {
			t.Errorf("the recreated key has %q, want %q", got, first)
		}

		// The consumer gets the repeated entries only after their key has been deleted.
		must(t, nodeOf(c, 0).PauseJobs(ctx, "consumer/sink"))
		_, err = restoreKey(t, c, beforeReminder, "fund", "ann", place.RestoreOptions{Reminders: true})
		must(t, err)
		c.Pass(3 * time.Second)
		inTurn(t, c, ann, place.Delete)
		c.Pass(3 * time.Second)
		must(t, nodeOf(c, 0).ResumeJobs(ctx, "consumer/sink"))
		c.Pass(10 * time.Second)
		consumed.expect(t, slices.Concat(first, first)...)
		if bytes.Contains(backUp(t, c), []byte("\x1dhistory")) {
			t.Error("the ids of the deleted key are still stored")
		}
	}, kind, sink)
}

func TestLargestTurnsOfEntriesWithIDsCommit(t *testing.T) {
	const entries = 5900
	name := strings.Repeat("n", 64)
	history := place.Log[int](name)
	kind := place.Entities(name, zeroState[fund], place.Transactional(), place.Shards(1), history)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := newPostedTurn(func(f *fund, self *banyan.Self) (err error) {
			f.Cents++
			for i := 0; i < entries && err == nil; i++ {
				err = history.Append(self, i)
			}
			return err
		})
		must(t, place.Post(c.On(0), kind.Of("a"), m))
		c.Pass(3 * time.Second)
		must(t, hasCents(c, kind.Of("a"), 1))
	}, kind)
}
