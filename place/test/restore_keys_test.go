// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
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
					caveat := map[string]string{"payer": `fire again, and their jobs run again: "r"`, "payee": "take effect again"}[key]
					if !strings.Contains(result.Caveats, caveat) || !strings.Contains(result.Caveats, "were canceled") {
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

func TestRestoreToLaterPointBringsReceiptsBack(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		var backups [][]byte
		pay := func(key string) {
			_, err := banyan.Call(c.On(0), savedFunds.Of("a"), deposit{Cents: 100}, place.Once(key))
			must(t, err)
		}
		for _, key := range []string{"first", "second"} {
			pay(key)
			backups = append(backups, backUp(t, c))
		}
		for _, backup := range backups {
			_, err := restoreKey(t, c, backup, "saved fund", "a", place.RestoreOptions{})
			must(t, err)
		}
		pay("second")
		must(t, hasCents(c, savedFunds.Of("a"), 200))
	}, savedFunds)
}

// The first firing leaves a dead letter, or a job that is still waiting. The restored reminder fires again.
func TestRestoredKeyHandlesItsOwnMessagesOnce(t *testing.T) {
	for _, left := range []string{"dead letter", "job"} {
		t.Run(left, func(t *testing.T) {
			var fixed atomic.Bool
			fixed.Store(left == "job")
			paid := newPostedTurn(func(f *fund, _ *banyan.Self) error { f.Log = append(f.Log, "paid"); return nil })
			charge := place.Jobs("charge", func(ctx context.Context, _ int) error { return place.Reply(ctx, paid) })
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				must(t, nodeOf(c, 0).PauseJobs(c.On(0), "charge"))
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
					return remindWith(self, time.Second, func(f *fund, self *banyan.Self) error {
						f.Log = append(f.Log, "billed")
						if !fixed.Load() {
							return place.Permanent(errors.New("a bug"))
						}
						return charge.Add(self, 1)
					})
				})
				backup := backUp(t, c)
				c.Pass(5 * time.Second)
				fixed.Store(true)
				_, err := restoreKey(t, c, backup, "fund", "a", place.RestoreOptions{Reminders: true})
				must(t, err)
				c.Pass(5 * time.Second)
				must(t, nodeOf(c, 0).ResumeJobs(c.On(0), "charge"))
				c.Pass(5 * time.Second)
				for _, letter := range deadLetters(t, c) {
					must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letter.ID))
				}
				c.Pass(10 * time.Second)
				expectLog(t, c, funds.Of("a"), "billed paid")
			}, funds, charge)
		})
	}
}

func TestRestoredReminderRepeatsEachOccurrence(t *testing.T) {
	var ran events
	job := ran.idJob("invoice")
	bill := newPostedTurn(func(f *fund, self *banyan.Self) error {
		f.Cents++
		return job.Add(self, fmt.Sprint("invoice ", f.Cents))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
			return place.RemindEvery(self, "bill", 10*time.Second, postedReminder{bill.ID})
		})
		backup := backUp(t, c)
		c.Pass(35 * time.Second)
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), place.AllWork))
		_, err := restoreKey(t, c, backup, "fund", "a", place.RestoreOptions{Reminders: true})
		must(t, err)
		if list, _, err := operatorOf(c, 0).Work(c.On(0), ops.WorkFilter{}, 10); err != nil || len(list) != 1 || list[0].Named != "bill" {
			t.Errorf("got the pending work %+v, %v, want the overdue reminder", list, err)
		}
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), place.AllWork))
		c.Pass(10 * time.Second)
		ran.expectDistinctIDs(t, 4)
		must(t, hasCents(c, funds.Of("a"), 4))
	}, funds, job)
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
				cursor = next
				if next == "" {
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
		if err := node.Delete(ctx, "banyan_jobs", "shared/of a step on another node"); !errors.Is(err, place.ErrProtected) {
			t.Errorf("a shared limit: got %v, want ErrProtected", err)
		}
		must(t, node.Delete(ctx, "banyan_workflow", "nap/short"))
		must(t, c.Update(0, flow))
		must(t, nodeOf(c, 0).Delete(c.On(0), "banyan_jobs", "cron/report"))
	}, cron, flow, servicetest.FewShards())
}

// A build without the log deletes the key.
func TestRecreatedKeyDoesNotShowOrphanedLog(t *testing.T) {
	history := place.Log[string]("history")
	with := place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(1), history)
	without := place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, with.Of("a"), func(self *banyan.Self) error { return history.Append(self, "first owner") })
		must(t, c.Update(0, without))
		must(t, without.Delete(c.On(0), "a"))
		must(t, c.Update(0, with))
		inTurn(t, c, with.Of("a"), func(self *banyan.Self) error { return history.Append(self, "second owner") })
		page, _, err := history.Page(c.On(0), "a", "", 10, place.Oldest)
		if err != nil || len(page) != 1 || page[0].Entry != "second owner" {
			t.Errorf("got %+v, %v, want only the entry of the second owner", page, err)
		}
	}, with)
}
