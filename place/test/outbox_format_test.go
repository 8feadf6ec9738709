// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeOutboxSample = flag.String("write-outbox-sample", "", "file to which TestBackupHasReceiptsPostsAndDeadLetters writes its backup")

// TestBackupHasReceiptsPostsAndDeadLetters restores a new backup, and a sample of the stored format. Both have a
// receipt, the reply to a call in a record, an inbox, a post under way, a delayed post, a job and a dead letter.
func TestBackupHasReceiptsPostsAndDeadLetters(t *testing.T) {
	needs.Time(t)
	var mailed atomic.Int64
	mail := place.Jobs("mail", func(_ context.Context, m credit) error { mailed.Add(int64(m.Cents)); return nil })
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, ann := c.On(0), funds.Of("ann")
		broken.Store("bad", "error")
		defer broken.Delete("bad")
		_, err := banyan.Call(ctx, ann, deposit{Cents: 5}, place.Once("a"))
		must(t, errors.Join(err, place.Post(ctx, ann, credit{10, "later"}, place.After(20*time.Second)), place.Post(ctx, ann, credit{100, "bad"})))
		must(t, turnOf(ctx, funds.Of("bob"), func(_ *fund, self *banyan.Self) error {
			return errors.Join(place.Post(self, ann, credit{1000, "delivered"}), mail.Add(self, credit{Cents: 3}, place.After(20*time.Second)))
		}))
		c.Pass(2 * time.Second)
		must(t, turnOf(ctx, funds.Of("bob"), func(_ *fund, self *banyan.Self) error { return place.Post(self, ann, credit{10000, "bad"}) }))
		must(t, c.Service(0).DB.Backup(ctx, &backup))
	}, funds, mail)
	if *writeOutboxSample != "" {
		must(t, os.WriteFile(*writeOutboxSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-outbox.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		mailed.Store(0)
		withShop(t, 3, func(s *shop) {
			ctx := s.ctx(three[0])
			for l, err := range place.At(banyan.Atom(three[0])).DeadLetters(ctx) {
				must(t, errors.Join(err, place.At(banyan.Atom(three[0])).RetryDeadLetter(ctx, l.ID)))
			}
			first, err := banyan.Call(ctx, funds.Of("ann"), deposit{Cents: 5}, place.Once("a"))
			pass(40 * time.Second)
			if got, _ := banyan.Call(ctx, funds.Of("ann"), readFund{}); got.Cents != 11115 || first.Cents != 5 || mailed.Load() != 3 || err != nil {
				t.Errorf("%s: got %v, the reply %v, %d mailed, %v", name, got, first, mailed.Load(), err)
			}
		}, restoring(backup), funds, mail)
	}
}

var writeJobsSample = flag.String("write-jobs-sample", "", "file to which TestBackupHasScheduledWork writes its backup")

// TestBackupHasScheduledWork restores a new backup, and a sample of the stored format.
func TestBackupHasScheduledWork(t *testing.T) {
	needs.Time(t)
	var ran events
	var fixed atomic.Bool
	handlers.Store(int64(-1), func(*fund, *banyan.Self) error {
		if !fixed.Load() {
			return place.Permanent(errors.New("no"))
		}
		ran.add("reminder")
		return nil
	})
	job := ran.job("import", place.LimitBy(itself, 100))
	cron := place.Cron("tick", "1 0 1 1 *", func(context.Context, time.Time) error { ran.add("cron"); return nil })
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), "import"))
		addJobs(t, c, funds.Of("ann"), job, "backlog", 520)
		inTurn(t, c, funds.Of("ann"), func(self *banyan.Self) error {
			return errors.Join(job.Add(self, "old", place.Named("n")), job.Add(self, "new", place.Named("n")),
				place.Remind(self, "r", time.Now(), postedReminder{-1}))
		})
		c.Pass(2 * time.Second)
		must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	}, funds, job, cron)
	if *writeJobsSample != "" {
		must(t, os.WriteFile(*writeJobsSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-jobs.backup")
	must(t, err)
	fixed.Store(true)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		ran = events{}
		withShop(t, 3, func(s *shop) {
			node := s.Sim.Node(three[0])
			ctx := s.On(0)
			for l, err := range place.At(banyan.Atom(three[0])).DeadLetters(ctx) {
				must(t, errors.Join(err, place.At(banyan.Atom(three[0])).RetryDeadLetter(ctx, l.ID)))
			}
			pass(70 * time.Second)
			ran.expect(t, "reminder", "cron")
			must(t, place.At(node.Name()).ResumeJobs(ctx, "import"))
			pass(10 * time.Second)
			if all := ran.all(); len(all) != 523 || !slices.Contains(all, "new") {
				t.Errorf("%s: %d of 523 ran", name, len(all))
			}
		}, restoring(backup), funds, job, cron)
	}
}
