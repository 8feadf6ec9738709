// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// rename is a build, the same with one name changed, and a build that has both names.
type rename struct {
	name                 string
	before, after, both  place.Placed
	use                  func(ctx context.Context) error // stores something under the name
	retire, wantInReason string
}

func (r rename) run(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, r.use(c.On(0)))
		c.Pass(10 * time.Second)
		must(t, c.UpdateService(0, r.before)) // from now on, a build lacks the job types of the others
		expectProblems(t, c, []place.Placed{r.after}, r.name)
		expectProblems(t, c, []place.Placed{r.both})
		expectProblems(t, c, []place.Placed{r.after, place.Retire(r.retire)})
		for _, want := range []string{r.wantInReason, `place.Retire("` + r.retire + `")`} { // a refusal leaves no trace
			expectRefusal(t, c.UpdateService(0, r.after), want)
		}
		must(t, c.UpdateService(0, r.after, place.Retire(r.retire)))
		must(t, c.UpdateService(0, r.before)) // a rollback
	}, r.before)
}

func sleeper(name string) *workflow.Workflow[int, int] {
	return workflow.Define(name, func(r *workflow.Run, n int) (int, error) { return n, workflow.Sleep(r, "nap", time.Hour) })
}

func TestRenamedWorkflowIsRefused(t *testing.T) {
	old, renamed := sleeper("shelf"), sleeper("restock")
	namesake := kindOf[shelf]("shelf")
	rename{name: "shelf", retire: "workflow/shelf", wantInReason: "stored runs",
		before: place.Bundle(old, namesake), after: place.Bundle(renamed, namesake), both: place.Bundle(old, renamed, namesake),
		use: func(ctx context.Context) error { return old.Start(ctx, "1", 1) }}.run(t)
}

func idleJob(name string) *place.Job[int] {
	return place.Jobs(name, func(context.Context, int) error { return nil })
}

func TestRenamedJobIsRefused(t *testing.T) {
	old, renamed := idleJob("recount"), idleJob("count_again")
	rename{name: "recount", retire: "recount", wantInReason: "pending jobs",
		before: old, after: renamed, both: place.Bundle(old, renamed),
		use: func(ctx context.Context) error { return old.Enqueue(ctx, 1, place.After(time.Hour)) }}.run(t)
}

func TestRenamedCronIsRefused(t *testing.T) {
	idle := func(context.Context, time.Time) error { return nil }
	old, renamed := place.Cron("sweep", "0 2 * * *", idle), place.Cron("tidy", "0 2 * * *", idle)
	rename{name: "sweep", retire: "sweep", wantInReason: "a stored schedule",
		before: old, after: renamed, both: place.Bundle(old, renamed),
		use: func(context.Context) error { return nil }}.run(t)
}

type (
	diary struct {
		log     *place.KeyLog[int] `place:"-"`
		Entries int
	}
	writeDown struct{}
)

func (writeDown) Call(d *diary, self *banyan.Self) (int, error) {
	d.Entries++
	return d.Entries, d.log.Append(self, d.Entries)
}

func init() {
	banyan.RegisterCall[writeDown]("%reruns_write_down")
	banyan.RegisterCall[boxedStock]("%reruns_boxed_stock")
	banyan.RegisterCall[secretStock]("%reruns_secret_stock")
}

// diaries returns a kind with the given logs, which writes to the first.
func diaries(names ...string) (*place.Kind[*diary], *place.KeyLog[int]) {
	first := place.Log[int](names[0])
	opts := []place.Option{place.Shards(2), first}
	for _, name := range names[1:] {
		opts = append(opts, place.Log[int](name))
	}
	start := func(context.Context, *banyan.Self) (*diary, error) { return &diary{log: first}, nil }
	return place.Entities("diary", start, opts...), first
}

func writeTo(kind *place.Kind[*diary]) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := banyan.Call(ctx, kind.Of("ann"), writeDown{})
		return err
	}
}

func TestRenamedLogIsRefused(t *testing.T) {
	old, _ := diaries("history")
	renamed, _ := diaries("events")
	both, _ := diaries("history", "events")
	rename{name: "history", retire: "history", wantInReason: "read as empty",
		before: old, after: renamed, both: both, use: writeTo(old)}.run(t)
}

func TestRenamedConsumerIsRefused(t *testing.T) {
	kind, history := diaries("history")
	idle := func(context.Context, []place.Logged[int]) error { return nil }
	old, renamed := history.Consume("feed", idle), history.Consume("export", idle)
	rename{name: "feed", retire: "feed", wantInReason: "processed again",
		before: place.Bundle(kind, old), after: place.Bundle(kind, renamed), both: place.Bundle(kind, old, renamed),
		use: writeTo(kind)}.run(t)
}

func TestRenamedRuleAdmitsOrdinaryBuilds(t *testing.T) {
	mail, unused := idleJob("mail_stock"), idleJob("unused")
	added, other := idleJob("added"), idleJob("other")
	flow, canary := sleeper("flow"), sleeper("canary")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, mail.Enqueue(c.On(0), 1, place.After(time.Hour)))
		must(t, c.UpdateService(0, mail, flow, added, canary)) // it lacks a job type without jobs
		must(t, added.Enqueue(c.On(0), 1, place.After(time.Hour)))
		must(t, canary.Start(c.On(0), "1", 1))
		must(t, c.UpdateService(0, mail, flow, unused)) // a rollback
		worker := c.AddWithRoles("worker")
		must(t, c.UpdateService(worker, other)) // it declares only its part
	}, mail, flow, unused, servicetest.FewShards())
}

func TestOmittedWorkflowIsNamed(t *testing.T) {
	omitted := sleeper("omitted")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, getErr := omitted.Of("1").Get(c.On(0))
		for _, err := range []error{omitted.Start(c.On(0), "1", 1), getErr} {
			expectRefusal(t, err, `pass the workflow "omitted" to service.Main`)
			if !errors.Is(err, place.ErrNotStarted) || strings.Contains(err.Error(), "banyan_workflow") {
				t.Errorf("got %v, want ErrNotStarted without the internal kind", err)
			}
		}
	}, kindOf[shelf]("shelf"))
}

type secretStock struct{ items int }

func (m secretStock) Call(*shelf, *banyan.Self) (int, error) { return m.items, nil }

func TestUnexportedFieldFailsAlikeOnAllNodes(t *testing.T) {
	shelves := kindOf[shelf]("shelf")
	routes := func(*service.Service) http.Handler {
		return service.Handle(func(r *http.Request) (int, error) { return banyan.Call(r.Context(), shelves.Of("a"), secretStock{1}) })
	}
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for node := range 3 {
			_, err := banyan.Call(c.On(node), shelves.Of("a"), secretStock{1})
			expectRefusal(t, err, "secretStock.items")
			if w := c.Do(node, routes, http.MethodPost, "/"); w.Code != http.StatusInternalServerError {
				t.Errorf("node %d answers %d %s, want 500", node, w.Code, w.Body)
			}
		}
	}, shelves)
}

type boxedStock struct{ Items any }

func (boxedStock) Call(*shelf, *banyan.Self) (int, error) { return 0, nil }

func TestUnexportedFieldInAnInterfaceIsNoOutage(t *testing.T) {
	type hidden struct{ items int }
	shelves := kindOf[shelf]("shelf")
	routes := func(*service.Service) http.Handler {
		return service.Handle(func(r *http.Request) (int, error) {
			return banyan.Call(r.Context(), shelves.Of("a"), boxedStock{hidden{1}})
		})
	}
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		answers := map[int]int{}
		for node := range 3 {
			answers[c.Do(node, routes, http.MethodPost, "/").Code]++
		}
		if answers[http.StatusInternalServerError] < 2 { // the holder encodes nothing
			t.Errorf("got the statuses %v, want 500 from the other nodes", answers)
		}
	}, shelves)
}
