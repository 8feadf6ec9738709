// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

func TestWorkflowPages(t *testing.T) {
	var fixed atomic.Bool
	refund := workflow.Undo(func(context.Context, int, string, *int) error {
		if fixed.Load() {
			return nil
		}
		return place.Permanent(errors.New("bank closed <script>"))
	})
	order := workflow.Define("order", func(r *workflow.Run, n int) (int, error) {
		if _, err := workflow.Step(r, "charge", func(context.Context, int) (int, error) { return 1, nil }, n, refund); err != nil {
			return 0, err
		}
		return workflow.Await[int](r, "approval", time.Hour)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		s := newSite(t, c)
		for i := range 52 {
			if err := order.Start(s.On(0), fmt.Sprint("annika", i), 0); err != nil {
				t.Error(err)
			}
		}
		s.Pass(5 * time.Second)
		const run = "/workflow-run?run=order/annika0"
		s.get(observer.Viewer, "/workflow-runs", 403)
		s.get(observer.Viewer, run, 403)
		s.get(observer.Inspector, "/workflow-runs", 200, "Next page")
		next := links(s.get(observer.Inspector, "/workflow-runs?status=waiting", 200, "approval"), `rel="next"`)[0]
		if got := links(s.get(observer.Inspector, next, 200), `class="key"`); len(got) != 2 {
			t.Errorf("the second page has %q", got)
		}
		for _, bad := range []string{"s?status=x", "s?status=waiting&after=%3Cscript%3E", "", "?run=order/none", "?run=order/%ff"} {
			s.get(observer.Inspector, "/workflow-run"+bad, 404)
		}
		if strings.Contains(s.get(observer.Inspector, run, 200, "charge", "Times out in"), "/act?") {
			t.Error("an inspector is offered actions")
		}

		form := hiddenFields(s.get(observer.Operator, links(s.get(observer.Operator, run, 200), `class="button danger"`)[0], 200))
		s.post(observer.Inspector, form, "same-origin", 403)
		s.post(observer.Operator, form, "cross-site", 403)
		s.post(observer.Operator, form, "same-origin", 303)
		s.Pass(3 * time.Second)
		s.get(observer.Inspector, "/workflow-runs", 200, "annika0", "bank closed")
		s.get(observer.Inspector, run+"&format=json", 200, `"status": "parked"`)

		if err := order.Start(s.On(0), "two\nlines", 0); err != nil {
			t.Error(err)
		}
		s.get(observer.Operator, "/act?do=cancel-run&run=order/two%0Alines", 200, `action="./act?run=order%2ftwo%0alines"`)

		fixed.Store(true)
		retry := links(s.get(observer.Operator, run, 200, "blocked", "1 failed attempt"), `class="button"`)[0]
		form = hiddenFields(s.get(observer.Operator, retry, 200))
		s.post(observer.Operator, form, "same-origin", 303)
		s.Pass(3 * time.Second)
		s.get(observer.Inspector, "/workflow-runs?status=canceled", 200, "annika0")
		s.get(observer.Operator, retry, 404, "has finished")
		form.Del("once") // with it, this would be the second of two clicks
		s.post(observer.Operator, form, "same-origin", 409)
		if body := s.get(observer.Viewer, "/events", 200, "cancel of a run", "retry of a run"); strings.Contains(body, "annika") {
			t.Errorf("the events show a viewer an id:\n%s", body)
		}
	}, order, servicetest.FewShards())
}

func TestWorkflowPageWithoutWorkflows(t *testing.T) {
	withSite(t, func(s site) { s.get(observer.Inspector, "/workflow-runs", 200, "No node has workflows") })
}
