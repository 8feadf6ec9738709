// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"html/template"
	"regexp"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
)

func TestMenuGroups(t *testing.T) {
	show := func(context.Context) (template.HTML, error) { return "", nil }
	const runtime = "Runtime Processes Supervision Tables Names"
	for want, options := range map[string]Options{
		"Overview Alarms " + runtime + " Cluster Network Load Latency":      {},
		"Overview Alarms Logs " + runtime + " Cluster Network Load Latency": {Local: Inspector},
		"Overview Own Alarms Logs Service Entities Jobs Workflows " + runtime + " Cluster Network Load Latency Database": {
			Local:  Inspector,
			Sheets: []Sheet{{Path: "own", Title: "Own", Show: show}, {Path: "untitled", Show: show}},
		},
	} {
		n := banyantest.Node(t)
		if options.Sheets != nil {
			for _, name := range []ops.Feature{ops.DatabaseFeature, ops.PlaceFeature, ops.WorkflowFeature} {
				if _, err := banyan.SpawnState(n, &secretive{}, banyan.Name(name)); err != nil {
					t.Fatal(err)
				}
			}
		}
		body := request(New(n, options), "GET", "/tree", withLink, nil).Body.String()
		nav := regexp.MustCompile(`(?s)<nav.*</nav>`).FindString(body)
		got := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(nav, " ")), " ")
		if got != want {
			t.Errorf("the menu is %q, want %q", got, want)
		}
	}
}

func TestMenuHasEveryLabeledPage(t *testing.T) {
	listed := map[string]bool{}
	for _, group := range menuLayout {
		for _, path := range group.paths {
			listed[path] = true
		}
	}
	for _, p := range pages {
		if listed[p.path] != (p.menu != "") {
			t.Errorf("page %q has the label %q, but its presence in menuLayout is %t", p.path, p.menu, listed[p.path])
		}
	}
}

func TestMenuMarksTheCurrentPage(t *testing.T) {
	h := New(banyantest.Node(t), Options{Prefix: "/o"})
	marked := regexp.MustCompile(`href="[^"]*" aria-current="\w+"`)
	for path, want := range map[string]string{
		"/o/":                   `href="./" aria-current="page"`,
		"/o/tree":               `href="./tree" aria-current="page"`,
		"/o/process?pid=nobody": `href="./processes" aria-current="true"`,
		"/o/node?name=nobody":   "",
	} {
		body := request(h, "GET", path, withLink, nil).Body.String()
		got := strings.Join(marked.FindAllString(body, -1), ", ")
		if got != want {
			t.Errorf("%s marks %q, want %q", path, got, want)
		}
	}
}
