// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/shardrows"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const afterAllRetentions = 100 * 24 * time.Hour

// storedRowsWhere returns the rows of all shards that fit.
func storedRowsWhere(t *testing.T, ctx context.Context, fits func(shardrows.Row) bool) []shardrows.Row {
	t.Helper()
	rows, err := shardrows.Read(ctx, banyan.NodeOf(ctx).Name())
	must(t, err)
	return slices.DeleteFunc(rows, func(r shardrows.Row) bool { return !fits(r) })
}

func expectTrailRows(t *testing.T, ctx context.Context, when string, want int) {
	t.Helper()
	if rows := storedRowsWhere(t, ctx, shardrows.Row.IsTrail); len(rows) != want {
		t.Fatalf("%s: %d rows of trails, want %d: %+v", when, len(rows), want, rows)
	}
}

func depositOne(ctx context.Context) error {
	_, err := banyan.Call(ctx, funds.Of("total"), deposit{Cents: 1})
	return err
}

// turnStarters each start one turn that runs m, on behalf of another kind of work.
type turnStarters struct {
	job  *place.Job[int64]
	flow *workflow.Workflow[int64, bool]
}

func newTurnStarters() turnStarters {
	call := func(ctx context.Context, id int64) error {
		_, err := banyan.Call(ctx, funds.Of("relay"), handle[fund]{id}, place.Once(place.JobID(ctx)))
		return err
	}
	return turnStarters{
		job: place.Jobs("caller", call),
		flow: workflow.Define("caller", func(r *workflow.Run, id int64) (bool, error) {
			return workflow.Call(r, "call", funds.Of("relay"), handle[fund]{id})
		}),
	}
}

func (s turnStarters) start(self *banyan.Self, work, name string, m postedTurn) error {
	switch work {
	case "post":
		return place.Post(self, funds.Of("relay"), m, place.Named(name))
	case "reminder":
		return place.Remind(self, name, time.Now(), postedReminder{m.ID})
	case "job":
		return s.job.Add(self, m.ID)
	}
	return s.flow.Start(self, name, m.ID)
}

func TestFinishedTurnsLeaveNoRows(t *testing.T) {
	needs.Time(t)
	const turns = 200
	for _, work := range []string{"post", "reminder", "job", "step"} {
		t.Run(work, func(t *testing.T) {
			s := newTurnStarters()
			servicetest.Run(t, 2, func(c *servicetest.Cluster) { // a single node cannot skip idle time
				m := newPostedTurn(func(_ *fund, self *banyan.Self) error { return depositOne(self) })
				sizeAfter := func(round int) (rows, size int) {
					inTurn(t, c, funds.Of("sender"), func(self *banyan.Self) (err error) {
						for i := range turns {
							err = errors.Join(err, s.start(self, work, fmt.Sprint(round, "-", i), m))
						}
						return err
					})
					c.Pass(afterAllRetentions)
					c.Pass(2 * time.Minute)
					var backup bytes.Buffer
					must(t, c.Service(0).DB.Backup(c.On(0), &backup))
					return len(storedRowsWhere(t, c.On(0), func(shardrows.Row) bool { return true })), backup.Len()
				}
				rows, size := sizeAfter(1) // each shard then has its own rows
				laterRows, laterSize := sizeAfter(2)
				must(t, hasCents(c, funds.Of("total"), 2*turns))
				if perTurn := (laterSize - size) / turns; laterRows != rows || perTurn > 2 {
					t.Errorf("%d turns have left %d rows, and %d bytes each", turns, laterRows-rows, perTurn)
				}
			}, funds, s.job, s.flow, servicetest.FewShards())
		})
	}
}

func TestWorkThatEndsWithoutSuccessLeavesNoTrail(t *testing.T) {
	needs.Time(t)
	const name = "work"
	sender := funds.Of("sender")
	idle := newPostedTurn(func(*fund, *banyan.Self) error { return nil })
	for _, tc := range []struct {
		name    string
		works   []string
		failure error
		end     func(t *testing.T, c *servicetest.Cluster, work string)
	}{
		{"discarded", []string{"post", "reminder"}, place.Permanent(errDeclined), func(t *testing.T, c *servicetest.Cluster, _ string) {
			must(t, nodeOf(c, 0).DiscardDeadLetter(c.On(0), deadLetters(t, c)[0].ID))
		}},
		{"discarded after a split", []string{"post", "reminder"}, place.Permanent(errDeclined), func(t *testing.T, c *servicetest.Cluster, _ string) {
			_, err := nodeOf(c, 0).Reshard(c.On(0), "fund", 8)
			must(t, err)
			c.Pass(time.Minute)
			must(t, nodeOf(c, 0).DiscardDeadLetter(c.On(0), deadLetters(t, c)[0].ID))
		}},
		{"retried without a call", []string{"post", "reminder"}, place.Permanent(errDeclined), func(t *testing.T, c *servicetest.Cluster, _ string) {
			must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), deadLetters(t, c)[0].ID))
		}},
		{"canceled", []string{"post", "reminder"}, nil, func(t *testing.T, c *servicetest.Cluster, _ string) {
			inTurn(t, c, sender, func(self *banyan.Self) error { return place.Cancel(self, name) })
		}},
		{"replaced", []string{"post", "reminder"}, nil, func(t *testing.T, c *servicetest.Cluster, work string) {
			inTurn(t, c, sender, func(self *banyan.Self) error { return turnStarters{}.start(self, work, name, idle) })
		}},
		{"deleted in a turn", []string{"reminder"}, nil, func(t *testing.T, c *servicetest.Cluster, _ string) {
			inTurn(t, c, sender, place.Delete)
		}},
		{"deleted", []string{"reminder"}, nil, func(t *testing.T, c *servicetest.Cluster, _ string) {
			must(t, funds.Delete(c.On(0), "sender"))
		}},
	} {
		for _, work := range tc.works {
			t.Run(work+" "+tc.name, func(t *testing.T) {
				var runs atomic.Int32
				m := newPostedTurn(func(_ *fund, self *banyan.Self) error {
					if runs.Add(1) > 1 {
						return nil
					}
					if err := depositOne(self); err != nil || tc.failure != nil {
						return errors.Join(err, tc.failure)
					}
					return place.NotNow(errDeclined, time.Minute)
				})
				servicetest.Run(t, 1, func(c *servicetest.Cluster) {
					inTurn(t, c, sender, func(self *banyan.Self) error { return turnStarters{}.start(self, work, name, m) })
					c.Pass(10 * time.Second)
					expectTrailRows(t, c.On(0), "after the failure", 1)
					tc.end(t, c, work)
					c.Pass(2 * time.Minute)
					expectTrailRows(t, c.On(0), "in the end", 0)
				}, funds)
			})
		}
	}
}

func TestPostCanceledWhileItRunsLeavesNoTrail(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart ", restart), func(t *testing.T) { cancelRunningPost(t, restart) })
	}
}

func cancelRunningPost(t *testing.T, restart bool) {
	sender := funds.Of("sender")
	m := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		err := depositOne(self)
		pass(40 * time.Second) // its sender stops waiting, and finds it canceled
		return errors.Join(err, errDeclined)
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, sender, func(self *banyan.Self) error { return place.Post(self, funds.Of("relay"), m, place.Named("a")) })
		c.Pass(time.Second)
		inTurn(t, c, sender, func(self *banyan.Self) error { return place.Cancel(self, "a") })
		c.Pass(44 * time.Second)
		expectTrailRows(t, c.On(0), "after the failure", 1)
		if pending, _, err := operatorOf(c, 0).Work(c.On(0), ops.WorkFilter{}, 10); err != nil || len(pending) > 0 {
			t.Errorf("pending: %+v, %v", pending, err)
		}
		if restart {
			c.Stop(0)
			must(t, c.Restart(0))
		}
		c.Pass(2 * time.Minute)
		expectTrailRows(t, c.On(0), "in the end", 0)
		if rows := storedRowsWhere(t, c.On(0), func(r shardrows.Row) bool { return r.Family == "outbox" }); len(rows) > 0 {
			t.Errorf("the outbox has %+v", rows)
		}
	}, funds)
}

func TestTrailOfCalledHandlerExpires(t *testing.T) {
	needs.Time(t)
	for _, work := range []string{"job", "step"} {
		t.Run(work, func(t *testing.T) {
			s := newTurnStarters()
			m := newPostedTurn(func(_ *fund, self *banyan.Self) error {
				return errors.Join(depositOne(self), place.Temporary(errDeclined))
			})
			servicetest.Run(t, 2, func(c *servicetest.Cluster) {
				inTurn(t, c, funds.Of("sender"), func(self *banyan.Self) error { return s.start(self, work, "a", m) })
				c.Pass(time.Hour)
				if work == "step" { // a parked run would wake each hour
					must(t, s.flow.Of("a").Abandon(c.On(0)))
				}
				if len(storedRowsWhere(t, c.On(0), shardrows.Row.IsTrail)) == 0 {
					t.Fatal("the handler has no trail")
				}
				c.Pass(afterAllRetentions)
				expectTrailRows(t, c.On(0), "in the end", 0)
				must(t, hasCents(c, funds.Of("total"), 1))
			}, funds, s.job, s.flow, servicetest.FewShards())
		})
	}
}

// The job's own trail is extended by each attempt, so only that of the handler can refuse the last deposit.
func TestFailedRunsWithoutCallsRenewTrail(t *testing.T) {
	needs.Time(t)
	for _, deferred := range []bool{false, true} {
		const idleRuns = 12
		var runs atomic.Int32
		s := newTurnStarters()
		m := newPostedTurn(func(_ *fund, self *banyan.Self) error {
			later := place.NotNow(errDeclined, 100*time.Second)
			switch run := runs.Add(1); {
			case run == 1:
				return errors.Join(depositOne(self), later)
			case run > 1+idleRuns:
				return depositOne(self)
			case deferred:
				reply := banyan.Defer[bool](self)
				self.Go(func(context.Context) error { return reply.Fail(later) })
				return nil
			}
			return later
		})
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			lowerLimits(c, 1, placehook.Limits{Retention: 2 * time.Minute})
			must(t, s.job.Enqueue(c.On(0), m.ID))
			c.Pass(40 * time.Minute)
			must(t, hasCents(c, funds.Of("total"), 1))
			if letters := deadLetters(t, c); runs.Load() != 2+idleRuns || !strings.Contains(fmt.Sprint(letters), "too old to be repeated safely") {
				t.Errorf("deferred: %v: after %d runs, got the dead letters %+v", deferred, runs.Load(), letters)
			}
		}, funds, s.job, servicetest.FewShards())
	}
}

type (
	tally      struct{ N int }
	tallyAdd   struct{}
	tallyRelay struct{ Fails bool }
)

var tallies = place.Entities("tally", zeroState[tally], place.Transactional(), place.Shards(1))

func (tallyAdd) Call(s *tally, _ *banyan.Self) (int, error) {
	s.N++
	return s.N, nil
}

func (tallyRelay) Cast(_ *tally, self *banyan.Self) error {
	_, err := banyan.Call(self, tallies.Of("total"), tallyAdd{})
	return err
}

// In the sample, 21 posts have each made a call, and the last has then become a dead
// letter. The kind "archive" has one receipt for 80 years.
func TestHintsOfReleasedTrailsAreSwept(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[tallyAdd]("%tally_add")
	banyan.RegisterCast[tallyRelay]("%tally_relay")
	archives := place.Entities("archive", zeroState[tally], place.Transactional(), place.Shards(1), place.KeepReceipts(80*365*24*time.Hour))
	sample, err := os.ReadFile("../testdata/format-5-trails.backup")
	must(t, err)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		remote := place.At(banyan.NodeOf(ctx).Name())
		if rows := storedRowsWhere(t, ctx, shardrows.Row.IsTrail); len(rows) < 22 {
			t.Fatalf("the sample has %d rows of trails", len(rows))
		}
		pass(6 * time.Minute)
		expectTrailRows(t, ctx, "after the sweep", 1)
		if hints := storedRowsWhere(t, ctx, func(r shardrows.Row) bool { return r.Family == "ttl" && r.Sub == "kkey" }); len(hints) != 1 {
			t.Errorf("the receipt for 80 years has the hints %+v", hints)
		}
		for letter, err := range remote.DeadLetters(ctx) {
			must(t, errors.Join(err, remote.DiscardDeadLetter(ctx, letter.ID)))
		}
		expectTrailRows(t, ctx, "after the discard", 0)
	}, restoring(sample), tallies, archives)
}
