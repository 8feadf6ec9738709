// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// audits is a job type with a limit for the cluster, whose jobs reply.
type audits struct {
	job          *place.Job[int64]
	running, max atomic.Int64
}

const (
	auditLimit = 8
	auditCount = 700 // more than a lane keeps in memory
)

func (a *audits) declare() {
	a.job = place.Jobs("audit", func(ctx context.Context, cents int64) error {
		if n := a.running.Add(1); n > auditLimit {
			a.max.Store(n)
		}
		defer a.running.Add(-1)
		<-time.After(time.Millisecond)
		return place.Reply(ctx, credit{cents})
	}, place.Limit(auditLimit))
}

type audit struct{}

func (audit) Call(_ *Account, self *banyan.Self) (bool, error) {
	job := service.Use[*Bank](self).audits.job
	for range auditCount - 1 {
		_ = job.Add(self, 1) // it would fail the turn
	}
	return true, errors.Join(job.Add(self, 1e6, place.Named("a")), job.Add(self, 1, place.Named("a")),
		job.Add(self, 1e6, place.Named("b")), place.Cancel(self, "b"))
}

func init() { banyan.RegisterCall[audit]("%bank_audit") }

// queueAudits leaves a backlog of a paused type.
func (c *Cluster) queueAudits() {
	Check(c.t, place.At(c.Nodes[0].Node.Name()).PauseJobs(c.On(0), "audit"))
	_, err := banyan.Call(c.On(1), c.Bank.Accounts.Of("audited"), audit{})
	Check(c.t, err)
}

// finishAudits checks that each job of queueAudits takes effect once.
func (c *Cluster) finishAudits() {
	balance := func(want int64) error {
		got, err := banyan.Call(c.On(0), c.Bank.Accounts.Of("audited"), Deposit{})
		return errors.Join(err, equal("the replies of the audits", got, want))
	}
	Check(c.t, balance(0))
	Check(c.t, place.At(c.Nodes[1].Node.Name()).ResumeJobs(c.On(1), "audit"))
	Eventually(c.t, func() error { return balance(auditCount) })
	Eventually(c.t, func() (err error) {
		for _, n := range c.Nodes {
			err = errors.Join(err, equal("due jobs", friend.Of[place.Placer]().Outbox(n.Placer).Jobs, 0))
		}
		return err
	})
	if n := c.Bank.audits.max.Load(); n > 0 {
		Check(c.t, fmt.Errorf("%d audits ran at a time", n))
	}
	Check(c.t, balance(auditCount))
}
