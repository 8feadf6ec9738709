// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// withOrders has a workflow whose runs wait for an hour, and whose undo always fails.
func withOrders(t *testing.T, f func(site, *workflow.Workflow[int, int])) {
	refund := workflow.Undo(func(context.Context, int, string, *int) error { return errors.New("bank closed") })
	orders := workflow.Define("order", func(r *workflow.Run, n int) (int, error) {
		if _, err := workflow.Step(r, "charge", func(context.Context, int) (int, error) { return 1, nil }, n, refund); err != nil {
			return 0, err
		}
		return workflow.Await[int](r, "approval", time.Hour)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) { f(newSite(t, c), orders) }, orders, wallets, mail, servicetest.FewShards())
}

func TestPagesSayWhatIsPaused(t *testing.T) {
	withOrders(t, func(s site, orders *workflow.Workflow[int, int]) {
		ctx, tool := s.On(0), place.At("")
		harness.Check(t, errors.Join(tool.PauseJobs(ctx, "mail"), tool.PauseJobs(ctx, place.AllWork)))
		harness.Check(t, orders.Start(ctx, "eu-77", 0))
		s.get(observer.Operator, "/job-queues", 200, "All jobs, posts, reminders and consumers are paused", "job=*")
		s.get(observer.Operator, "/act?do=resume-jobs&job=mail", 200, "keep waiting until you resume that too")
		s.get(observer.Operator, "/act?do=resume-jobs&job=*", 200, "Resume all work?")
		s.get(observer.Inspector, "/workflow-runs", 200, ">paused<")
		s.get(observer.Inspector, "/workflow-run?run=order/eu-77", 200, "Its workflow is paused")

		harness.Check(t, tool.ResumeJobs(ctx, place.AllWork))
		s.Pass(10 * time.Second)
		s.get(observer.Operator, "/act?do=resume-jobs&job=mail", 200, "All nodes start these jobs again")
		if strings.Contains(s.get(observer.Inspector, "/workflow-runs", 200, "eu-77"), ">paused<") {
			t.Error("the run is still shown as paused")
		}
	})
}

func TestSearchFindsWhatIsListed(t *testing.T) {
	withOrders(t, func(s site, orders *workflow.Workflow[int, int]) {
		harness.Check(t, errors.Join(orders.Start(s.On(0), "eu-77", 0), orders.Start(s.On(0), "us/1 ", 0)))
		call(s, wallets.Of("annika"), setNote{"<b>"})
		s.Pass(5 * time.Second)
		for _, query := range []string{"workflow=order/eu-77", "prefix=order/eu-77", "prefix=+eu-77+", "workflow=order&prefix=+order/eu"} {
			s.get(observer.Inspector, "/workflow-runs?"+query, 200, ">order/eu-77<")
		}
		s.get(observer.Inspector, "/workflow-runs?prefix=us/1+", 200, ">order/us/1 <")
		s.get(observer.Inspector, "/workflow-runs?prefix=us/&status=failed", 200, `value="us/"`)
		s.get(observer.Inspector, "/workflow-run?run=+order/eu-77+", 200, "approval")
		s.get(observer.Inspector, "/workflow-run?run=order/us/1+", 200, "approval")
		for _, prefix := range []string{"+ann", "wallet/annika", "wallet:annika+", "place/wallet:annika"} {
			s.get(observer.Inspector, "/keys?kind=wallet&prefix="+prefix, 200, ">annika<")
		}
		call(s, wallets.Of("annika"), setNote{"<b>"})
		s.get(observer.Inspector, "/processes?q=+wallet:annika+", 200, ">place/wallet:annika<")
	})
}

func TestFailingUndoIsFoundFromThePendingWork(t *testing.T) {
	withOrders(t, func(s site, orders *workflow.Workflow[int, int]) {
		harness.Check(t, orders.Start(s.On(0), "eu-77", 0))
		s.Pass(5 * time.Second)
		harness.Check(t, orders.Of("eu-77").Cancel(s.On(0)))
		s.Pass(5 * time.Minute)
		runs := links(s.get(observer.Inspector, "/job-queues", 200), "those that are <a")
		s.get(observer.Inspector, runs[0], 200, "order/eu-77", "bank closed")
	})
}

func TestRunsAreListedAfterTheirServerWasKilled(t *testing.T) {
	withOrders(t, func(s site, orders *workflow.Workflow[int, int]) {
		harness.Check(t, orders.Start(s.On(0), "eu-77", 0))
		for node := range 2 {
			server, _ := s.Service(node).Node.Whereis(ops.WorkflowFeature)
			harness.Check(t, banyan.SendExit(s.On(node), server, banyan.ErrKill))
		}
		s.Pass(5 * time.Second)
		s.get(observer.Inspector, "/workflow-runs", 200, "order/eu-77")
	})
}

type stall struct{}

func (stall) Cast(*prober, *banyan.Self) error {
	<-time.After(time.Minute)
	return nil
}

func TestQueueOfAStuckProcessOmitsTheObserversRequests(t *testing.T) {
	withSite(t, func(s site) {
		stuck, err := banyan.SpawnState(s.Service(0).Node, &prober{})
		harness.Check(t, err)
		harness.Check(t, banyan.Cast(s.On(0), stuck, stall{}))
		s.Pass(time.Second)
		harness.Check(t, banyan.Cast(s.On(0), stuck, stall{}))
		for range 4 {
			body := s.get(observer.Inspector, "/process?pid="+url.QueryEscape(stuck.PID().String()), 200,
				"<dt>Queued messages</dt><dd>1 (", "See the processes that send the most")
			if _, mailbox, _ := strings.Cut(body, `<ol class="mailbox">`); strings.Count(mailbox, "<li>") != 1 {
				t.Errorf("the mailbox is %s", mailbox)
			}
			s.Pass(3 * time.Second)
		}
		s.Pass(2 * time.Minute)
	})
}
