// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const (
	hidden                          = "s3cr3t"
	verdict workflow.Signal[string] = "verdict"
	remark  workflow.Signal[string] = "remark"
)

// withAgents has the completed run agent/done, and agent/busy, whose process stays awake in the step "answer".
func withAgents(t *testing.T, f func(site)) {
	failures := 0
	think := func(_ context.Context, in string) (string, error) {
		failures++
		if failures < 8 {
			return "", errors.New("overloaded")
		}
		return hidden + "-thought<script>\x1b[2J\u202e" + strings.Repeat("x", 100<<10), nil
	}
	var release chan struct{}
	answer := func(ctx context.Context, id string) (string, error) {
		if id == "busy" {
			select {
			case <-release:
			case <-ctx.Done():
			}
		}
		return hidden + "-outcome", nil
	}
	tool := workflow.Define("tool", func(*workflow.Run, string) (string, error) { return hidden + "-child", nil })
	agent := workflow.Define("agent", func(r *workflow.Run, in string) (string, error) {
		_, thought := workflow.Step(r, "think", think, in)
		_, used := workflow.Child(r, "use", tool, hidden+"-argument")
		_, approved := workflow.Await(r, verdict, 0)
		if err := errors.Join(thought, used, approved); err != nil {
			return "", err
		}
		return workflow.Step(r, "answer", answer, r.ID())
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		release = make(chan struct{}) // in the bubble, or virtual time would stall
		defer close(release)
		s := newSite(t, c)
		for _, id := range []string{"done", "busy"} {
			run := agent.Of(id)
			err := errors.Join(agent.Start(s.On(0), id, hidden+"-input"), verdict.Send(s.On(0), run, hidden+"-verdict"))
			if id == "done" {
				s.Pass(time.Minute)
			} else {
				s.Pass(time.Second)
				err = errors.Join(err, remark.Send(s.On(0), run, hidden+"-unread"))
			}
			if err != nil {
				t.Error(err)
			}
		}
		f(s)
	}, agent, tool, servicetest.FewShards())
}

func TestOperatorSeesValues(t *testing.T) {
	withAgents(t, func(s site) {
		const page = "/workflow-run?run=agent/"
		for _, format := range []string{"", "&live=1", "&format=json"} {
			s.get(observer.Operator, page+"busy"+format, 200, hidden+"-unread", "running")
			body := s.get(observer.Operator, page+"done"+format, 200, hidden+"-input", hidden+"-thought", hidden+"-argument",
				hidden+"-child", hidden+"-verdict", hidden+"-outcome", "overloaded")
			if len(body) > 90<<10 || strings.Contains(body, "\x1b") || format == "" && strings.Contains(body, "\u202e") {
				t.Errorf("the page has %d bytes, or a control character", len(body))
			}
		}
		s.get(observer.Operator, page+"done", 200, "Truncated: the first 64 kB of 100 kB", "7 failed attempts",
			"The next 2 are not stored", "Attempt 8, done")
		s.get(observer.Inspector, page+"done", 200, "overloaded", "need the operator role. Log in as a user")

		s.Pass(2 * time.Second)
		var reads []string
		for r, err := range db.At(s.Service(0).Node.Name()).Audit(s.On(0), time.Time{}) {
			if err != nil {
				t.Fatal(err)
			}
			if slices.Contains(r.Objects, "agent/done") {
				reads = append(reads, r.Action+" by "+r.User)
			}
		}
		slices.Sort(reads)
		if want := []string{"workflow get by the inspector", "workflow values by the operator"}; !slices.Equal(reads, want) {
			t.Errorf("the audit trail has %q, want %q", reads, want)
		}
	})
}

// revealsValue looks for the hidden text, also in the forms in which pages print bytes.
func revealsValue(body string) bool {
	forms := []string{hidden, hex.EncodeToString([]byte(hidden)), "115, 51, 99, 114", "115,51,99,114"}
	for shift := range 3 {
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(hidden + "-")[shift:])[:6])
	}
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(body, form) })
}

// TestLesserRolesSeeNoValues follows all links, including those to the process, the entity and the rows of a run.
func TestLesserRolesSeeNoValues(t *testing.T) {
	withAgents(t, func(s site) {
		s.get(observer.Operator, "/workflow-run?run=agent/busy", 200, hidden) // it must not be served from the cache
		const entity = "/entity?kind=banyan_workflow&key=agent/busy"
		process := links(s.get(observer.Inspector, entity, 200), "<br><a")[0]
		s.get(observer.Inspector, process, 200, "--values")
		for _, role := range []observer.Role{observer.Inspector, observer.Viewer} {
			todo := []string{"/workflow-run?run=agent/busy", process, entity, "/processes?q=workflow", "/processes?q=place", "/",
				"/rows?table=banyan_place_shards", "/act?do=cancel-run&run=agent/busy"}
			for i := 0; i < len(todo); i++ {
				separator := "?"
				if strings.Contains(todo[i], "?") {
					separator = "&"
				}
				body := s.fetch(role, todo[i])
				if revealsValue(body + s.fetch(role, todo[i]+separator+"format=json")) {
					t.Errorf("%s shows a value to the %s", todo[i], role)
				}
				for _, link := range links(body, "") {
					link, _, _ = strings.Cut(link, "#")
					slow := strings.Contains(link, "window=") || strings.Contains(link, "stack") || strings.Contains(link, "hot")
					if strings.HasPrefix(link, "/") && !slow && !slices.Contains(todo, link) {
						todo = append(todo, link)
					}
				}
			}
			t.Logf("the %s has opened %d pages", role, len(todo))
		}
	})
}

func (s site) fetch(role observer.Role, path string) string {
	r := httptest.NewRequest("GET", path, nil)
	r.Header.Set("Authorization", "Bearer "+secretOf(role))
	w := httptest.NewRecorder()
	s.h.ServeHTTP(w, r)
	return w.Body.String()
}

func TestChildrenAreListedUnderTheirParent(t *testing.T) {
	part := workflow.Define("part", func(r *workflow.Run, park bool) (int, error) {
		if park {
			return 0, workflow.Sleep(r, "", 0)
		}
		return 0, nil
	})
	order := workflow.Define("order", func(r *workflow.Run, park bool) (int, error) {
		return workflow.Child(r, "pack", part, park)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		s := newSite(t, c)
		if err := errors.Join(order.Start(s.On(0), "eu-1", false), order.Start(s.On(0), "us-2", true)); err != nil {
			t.Error(err)
		}
		s.Pass(5 * time.Second)
		for query, want := range map[string]int{"": 3, "children=1": 4, "workflow=order": 2, "workflow=part": 1,
			"prefix=eu": 1, "prefix=eu&status=waiting": 0, "workflow=order&prefix=us&status=waiting": 1} {
			if got := links(s.get(observer.Inspector, "/workflow-runs?"+query, 200), `class="key"`); len(got) != want {
				t.Errorf("%q lists %q, want %d runs", query, got, want)
			}
		}
		child := links(s.get(observer.Inspector, "/workflow-runs?prefix=eu", 200, "1 child"), `"children"><li><a`)[0]
		s.get(observer.Inspector, child, 200, "a child of", "order/eu-1")
		s.get(observer.Inspector, "/workflow-runs?status=parked", 200, "child of", "order/us-2")
		s.get(observer.Inspector, "/workflow-run?run=order/us-2", 200, "The child is parked: invalid step name")
		s.get(observer.Inspector, "/workflow-runs?workflow=%3Cscript%3E", 404, "invalid workflow")
		s.get(observer.Inspector, "/workflow-runs?prefix=%22%3E%3Cscript%3E", 200, "No runs match")
	}, order, part, servicetest.FewShards())
}

func TestRefusalsNameTheRemedy(t *testing.T) {
	withAgents(t, func(s site) {
		const page = "/workflow-run?run=agent/done"
		s.get(observer.Viewer, page, 403, "has that role in Options.Users", `action="./login"`)
		s.get(observer.Inspector, "/rows?table=banyan_place_shards", 403, "has that role in Options.Users")
		s.get(observer.Inspector, links(s.get(observer.Inspector, page, 200), `Options.Users. <a`)[0], 200, `action="./login"`)

		node := s.Service(0).Node
		viewer := func(*http.Request) (string, observer.Role) { return "ann", observer.Viewer }
		for want, o := range map[string]observer.Options{
			"set Local to observer.Operator": {},
			"operator role. On your own":     {Local: observer.Inspector},
			hidden + "-input":                {Local: observer.Operator},
			"Options.Authenticate assigns":   {Authenticate: viewer},
		} {
			r := httptest.NewRequest("GET", "http://localhost"+page, nil)
			h := observer.New(node, o)
			r.Header.Set("Authorization", "Bearer "+h.Secret())
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if !strings.Contains(w.Body.String(), want) {
				t.Errorf("the page lacks %q:\n%s", want, w.Body)
			}
		}
	})
}
