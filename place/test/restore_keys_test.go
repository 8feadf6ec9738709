// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

func backUp(t *testing.T, c *servicetest.Cluster) []byte {
	t.Helper()
	var backup bytes.Buffer
	must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	return backup.Bytes()
}

func restoreKey(t *testing.T, c *servicetest.Cluster, backup []byte, kind, key string, o place.RestoreOptions) (place.RestoreResult, error) {
	t.Helper()
	for e, err := range place.ReadBackup(bytes.NewReader(backup), kind, func(k string) bool { return k == key }) {
		must(t, err)
		return nodeOf(c, 0).Restore(c.On(0), e, o)
	}
	t.Fatalf("the backup has no %s/%s", kind, key)
	return place.RestoreResult{}, nil
}

func TestRestoreRepeatsExactlyWhatItHasUndone(t *testing.T) {
	for name, want := range map[string]struct {
		restored []string
		damage   int
	}{
		"only the payer":      {restored: []string{"payer"}},
		"payer first":         {restored: []string{"payer", "payee"}, damage: 7},
		"changes that cancel": {restored: []string{"payee", "payer"}, damage: -30},
	} {
		t.Run(name, func(t *testing.T) {
			accounts := place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(2))
			servicetest.Run(t, 2, func(c *servicetest.Cluster) {
				pay := func(cents int, key string) {
					_, err := banyan.Call(c.On(0), accounts.Of("payee"), deposit{Cents: cents}, place.Once(key))
					must(t, err)
				}
				pay(100, "before")
				inTurn(t, c, accounts.Of("payer"), func(self *banyan.Self) error {
					return remindWith(self, 10*time.Second, func(f *fund, self *banyan.Self) error {
						f.Cents -= 30
						_, err := banyan.Call(self, accounts.Of("payee"), deposit{Cents: 30})
						return err
					})
				})
				backup := backUp(t, c)
				c.Pass(20 * time.Second)
				pay(want.damage, "")

				must(t, nodeOf(c, 0).PauseJobs(c.On(0), place.AllWork))
				for _, key := range want.restored {
					result, err := restoreKey(t, c, backup, "fund", key, place.RestoreOptions{Reminders: true})
					must(t, err)
					caveat := map[string]string{"payer": `fire again, and repeat their posts: "r"`, "payee": "take effect again"}[key]
					if !strings.Contains(result.Caveats, caveat) {
						t.Errorf("%s: got the caveats %q, want %q", key, result.Caveats, caveat)
					}
					c.Pass(2 * time.Second)
				}
				must(t, nodeOf(c, 1).ResumeJobs(c.On(0), place.AllWork))
				c.Pass(5 * time.Second)
				pay(100, "before")
				must(t, errors.Join(hasCents(c, accounts.Of("payer"), -30), hasCents(c, accounts.Of("payee"), 130)))
			}, accounts)
		})
	}
}

func TestRecreatedKeyGetsItsLogBack(t *testing.T) {
	var consumed events
	var stuck atomic.Bool
	history := place.Log[string]("history", place.Keep(time.Hour))
	accounts := place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(1), history)
	consumer := history.Consume("count", func(_ context.Context, batch []place.Logged[string]) error {
		if stuck.Load() {
			return errors.New("stuck")
		}
		for _, e := range batch {
			consumed.add(e.Entry[:1])
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		add := func(entry string) {
			inTurn(t, c, accounts.Of("a"), func(self *banyan.Self) error { return history.Append(self, entry) })
		}
		cursors := func() (list []string) {
			for cursor := ""; ; {
				page, next, err := history.Page(ctx, "a", cursor, 100, place.Oldest)
				must(t, err)
				for _, e := range page {
					list = append(list, e.Cursor)
				}
				if cursor = next; next == "" {
					return list
				}
			}
		}
		stuck.Store(true)
		add("of an earlier owner")
		must(t, accounts.Delete(ctx, "a"))
		for range 12 { // several requests
			add(strings.Repeat("x", 200<<10))
		}
		want, backup := cursors(), backUp(t, c)
		must(t, accounts.Delete(ctx, "a"))
		if _, err := restoreKey(t, c, backup, "fund", "a", place.RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "consumer") {
			t.Errorf("got %v while a consumer is behind", err)
		}
		stuck.Store(false)
		c.Pass(time.Minute)
		add("new")
		for _, differs := range []bool{true, false} {
			if result, err := restoreKey(t, c, backup, "fund", "a", place.RestoreOptions{}); err != nil || result.Differed != differs {
				t.Errorf("got %+v, %v, want Differed to be %v", result, err, differs)
			}
		}
		if got := cursors(); len(got) != 13 || !slices.Equal(got[:12], want) {
			t.Errorf("got the cursors %q, want %q and one more", got, want)
		}
		c.Pass(3 * time.Hour)
		if got := strings.Join(consumed.all(), ""); got != "oxxxxxxxxxxxxn" || len(cursors()) > 0 {
			t.Errorf("the consumer got %q, and %d entries have not expired", got, len(cursors()))
		}
	}, accounts, consumer)
}

func TestBuiltInKindsAreProtected(t *testing.T) {
	cron := place.Cron("report", "* * * * *", func(context.Context, time.Time) error { return nil }, place.Limit(1))
	flow := workflow.Define("nap", func(r *workflow.Run, d time.Duration) (int, error) { return 0, workflow.Sleep(r, "nap", d) })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, node := c.On(0), nodeOf(c, 0)
		must(t, errors.Join(flow.Start(ctx, "long", time.Hour), flow.Start(ctx, "short", 0)))
		c.Pass(2 * time.Minute)
		backup := backUp(t, c)
		for kind, keys := range map[string][]string{"banyan_jobs": {"cron/report", "limit/report"}, "banyan_workflow": {"nap/long"}} {
			for _, key := range keys {
				_, set := node.Set(ctx, kind, key, []byte("{}"), place.AnyVersion)
				_, restored := restoreKey(t, c, backup, kind, key, place.RestoreOptions{})
				for _, err := range []error{set, restored, node.Delete(ctx, kind, key)} {
					if !errors.Is(err, place.ErrProtected) || !strings.Contains(err.Error(), `use "banyan `) {
						t.Errorf("%s/%s: got %v, want a refusal that names a command", kind, key, err)
					}
				}
			}
		}
		must(t, node.Delete(ctx, "banyan_workflow", "nap/short"))
		must(t, c.Update(0, flow))
		must(t, nodeOf(c, 0).Delete(c.On(0), "banyan_jobs", "cron/report"))
	}, cron, flow)
}
