// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"html"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

func TestHealthCommand(t *testing.T) {
	node, flags := shop(t)
	try(t, 0, "The cluster is healthy\n", flags, "health")
	node.SetDraining(true)
	try(t, exitFailed, `(?s)1 node is draining\n\nPROBLEM .*draining .*`, flags, "health")
	try(t, exitFailed, `(?s)\{\n  "level": "failing",.*"kind": "draining".*`, flags, "health", "--json")
}

// brokenCluster has three nodes, and is seen through node 0.
type brokenCluster struct {
	*servicetest.Cluster
	t      *testing.T
	probes [3][]http.Handler
}

func (c *brokenCluster) addCheck(node int, check func(context.Context) error) {
	options := health.Options{Checks: []func(context.Context) error{check}}
	c.probes[node] = append(c.probes[node], health.Handler(c.Service(node).Node, options))
}

func (c *brokenCluster) isReady(node int) bool {
	request := httptest.NewRequest("GET", "/health/ready", nil)
	ready := c.Serve(node, request).Code == http.StatusOK
	for _, probe := range c.probes[node] {
		w := httptest.NewRecorder()
		probe.ServeHTTP(w, request)
		ready = ready && w.Code == http.StatusOK
	}
	return ready
}

var waysToBreakACluster = []struct {
	name    string
	apply   func(*brokenCluster)
	probes  string // for each node: ready, not ready, or - if it is not running
	level   ops.Level
	summary string
}{
	{"nothing", func(*brokenCluster) {}, "rrr", ops.Healthy, "The cluster is healthy"},
	{"a kill", func(c *brokenCluster) { c.Kill(2) }, "rr-", ops.Degraded, "1 node is missing"},
	{"a graceful stop", func(c *brokenCluster) { c.Stop(2) }, "rr-", ops.Degraded, "1 node is missing"},
	{"a power cut", func(c *brokenCluster) { c.Sim.PowerOff("n2@sim") }, "rr-", ops.Degraded, "1 node is missing"},
	{"a kill and a restart", func(c *brokenCluster) {
		c.Kill(2)
		harness.Check(c.t, c.Restart(2))
	}, "rrr", ops.Healthy, "The cluster is healthy"},
	{"a stop, and then restarts of the others", func(c *brokenCluster) {
		c.Stop(2)
		harness.Check(c.t, errors.Join(c.Restart(1), c.Restart(0)))
	}, "rr-", ops.Degraded, "1 node is missing"},
	{"a forgotten node of the database", func(c *brokenCluster) {
		c.Kill(2)
		c.Pass(time.Minute)
		harness.Check(c.t, c.Service(0).Cluster.Forget("n2@sim"))
	}, "rr-", ops.Degraded, "1 node is missing"},
	{"two kills", func(c *brokenCluster) {
		c.Kill(1)
		c.Kill(2)
	}, "n--", ops.Failing, "The database has no quorum; 2 nodes are missing"},
	{"another node is cut off", func(c *brokenCluster) { c.Sim.Isolate("n2@sim") }, "rrn", ops.Degraded, "1 node is missing"},
	{
		"this node is cut off", func(c *brokenCluster) { c.Sim.Isolate("n0@sim") },
		"nrr", ops.Failing, "The database has no quorum; 2 nodes are missing",
	},
	{"a drain", func(c *brokenCluster) {
		harness.Check(c.t, clusterAt("n1@sim").Quiesce(banyan.Within(c.On(0), time.Minute)))
	}, "rnr", ops.Degraded, "1 node is draining"},
	{"a failing check", func(c *brokenCluster) {
		c.addCheck(1, func(context.Context) error { return errors.New("no paper") })
	}, "rnr", ops.Degraded, "1 node is not ready"},
	{"a check that hangs", func(c *brokenCluster) {
		c.addCheck(1, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	}, "rnr", ops.Degraded, "1 node is not ready"},
	{"a slow check", func(c *brokenCluster) {
		c.addCheck(1, func(context.Context) error { <-time.After(1900 * time.Millisecond); return nil })
	}, "rrr", ops.Healthy, "The cluster is healthy"},
	{"a check that fails everywhere", func(c *brokenCluster) {
		for node := range 3 {
			c.addCheck(node, func(context.Context) error { panic("no paper") })
		}
	}, "nnn", ops.Failing, "3 nodes are not ready"},
	{"an alarm", func(c *brokenCluster) {
		sysmon.Start(c.Service(2).Node).AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: "out of paper", Over: true}}
		})
	}, "rrr", ops.Failing, "1 alarm"},
	{"a node that answers no operator", func(c *brokenCluster) {
		_, err := banyan.SpawnState(c.Service(2).Node, new(int), banyan.Name("banyan_introspect"))
		harness.Check(c.t, err)
	}, "rrr", ops.Degraded, "1 node could not be asked"},
}

func TestPagesCommandAndProbesAgree(t *testing.T) {
	for _, way := range waysToBreakACluster {
		t.Run(way.name, func(t *testing.T) {
			servicetest.RunService(t, 3, func(running *servicetest.Cluster) {
				c := &brokenCluster{Cluster: running, t: t}
				way.apply(c)
				c.Pass(30 * time.Second)
				for node, want := range way.probes {
					if want != '-' && c.isReady(node) != (want == 'r') {
						t.Errorf("the probe of node %d is not %q", node, want)
					}
				}
				for _, page := range []string{"/", "/map", "/database"} {
					if got := headingOf(c.Service(0).Node, page); got != way.summary {
						t.Errorf("%s says %q, want %q", page, got, way.summary)
					}
				}
				if got := textOf(c.Service(0).Node, "/", "title"); way.level != ops.Healthy && !strings.HasPrefix(got, way.summary) {
					t.Errorf("the tab says %q, want %q", got, way.summary)
				}
				var out strings.Builder
				command := &cobra.Command{}
				command.SetOut(&out)
				err := reportHealth(banyan.Within(c.On(0), answerTime), command, format{name: "table"}, ops.Through())
				if !strings.HasPrefix(out.String(), way.summary+"\n") {
					t.Errorf("the command says %q, want %q", &out, way.summary)
				}
				if (err == nil) != (way.level == ops.Healthy) || err != nil && !strings.HasSuffix(err.Error(), string(way.level)) {
					t.Errorf("the command returns %v, want %s", err, way.level)
				}
				c.Sim.HealAll()
			}, service.HTTP(func(*service.Service) http.Handler { return http.NotFoundHandler() }))
		})
	}
}

func headingOf(node *banyan.Node, path string) string { return textOf(node, path, "h1") }

// textOf returns the text of the first element with a tag on a page of the observer.
func textOf(node *banyan.Node, path, tag string) string {
	pages := observer.New(node, observer.Options{})
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
	r.Header.Set("Authorization", "Bearer "+pages.Secret())
	pages.ServeHTTP(w, r)
	return html.UnescapeString(regexp.MustCompile("<" + tag + `[^>]*>([^<]*)`).FindStringSubmatch(w.Body.String())[1])
}

func expectHeading(t *testing.T, node *banyan.Node, want string) {
	t.Helper()
	if got := headingOf(node, "/"); got != want {
		t.Errorf("%s says %q, want %q", node.Name(), got, want)
	}
}

func TestSmallClusterIsHealthyUntilItsDatabaseCloses(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
			c.Pass(5 * time.Minute)
			s := c.Service(0)
			expectHeading(t, s.Node, "The cluster is healthy")
			harness.Check(t, s.DB.Close())
			c.Pass(time.Minute)
			if reasons := health.Ready(c.On(0), s.Node, health.Options{}); !slices.Contains(reasons, "local database is closed") {
				t.Errorf("the reasons are %q", reasons)
			}
			if got := headingOf(s.Node, "/"); !strings.Contains(got, "not ready") {
				t.Errorf("the overview says %q", got)
			}
		})
	}
}

// The nodes have no database, which would expect them all.
func TestNodeThatJoinsLaterKnowsWhoIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim", "d@sim", "e@sim"))
		address := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
		start := func(name, file string) *cluster.Cluster {
			c, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{
				Cluster: "shop", Listen: address(name), Network: sim.Host(name), File: file,
				Discovery: []cluster.Discovery{discover.Static(address("b@sim"))},
			})
			harness.Check(t, err)
			<-time.After(time.Minute)
			return c
		}
		file := filepath.Join(t.TempDir(), "members")
		start("b@sim", "")
		leaver := start("c@sim", "")
		start("d@sim", "")
		start("a@sim", file)

		sim.Kill("a@sim")
		leaver.Leave(t.Context())
		sim.Kill("c@sim")
		sim.Kill("d@sim")
		<-time.After(10 * time.Minute)
		sim.Restart("a@sim")
		start("a@sim", file)
		start("e@sim", "")
		for _, name := range []string{"a@sim", "b@sim", "e@sim"} {
			expectHeading(t, sim.Node(name), "1 node is missing")
		}

		ctx := banyan.Within(sim.Node("e@sim").Context(t.Context()), time.Minute)
		witness := witnessOf(ctx, "e@sim", "d@sim")
		harness.Check(t, errors.Join(mayForget(ctx, witness, "d@sim"), clusterAt(witness).Forget(ctx, "d@sim")))
		<-time.After(time.Minute)
		for _, name := range []string{"a@sim", "b@sim", "e@sim"} {
			expectHeading(t, sim.Node(name), "The cluster is healthy")
		}
	})
}

func TestClusterThatConnectsOnDemandIsHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"a@sim", "b@sim", "c@sim"}
		sim := banyantest.Cluster(t, banyantest.Nodes(names...))
		address := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
		for _, name := range names {
			_, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{
				Cluster: "shop", Listen: address(name), Network: sim.Host(name), NoLinks: true,
				Discovery: []cluster.Discovery{discover.Static(address("a@sim"))},
			})
			harness.Check(t, err)
		}
		<-time.After(time.Minute)
		expectHeading(t, sim.Node("a@sim"), "The cluster is healthy")
		if peers := sim.Node("b@sim").Nodes(); slices.Contains(peers, "c@sim") {
			t.Fatalf("b is connected to %v, so the verdict had nothing to excuse", peers)
		}
		sim.Kill("c@sim")
		<-time.After(time.Minute)
		expectHeading(t, sim.Node("a@sim"), "1 node is missing")
	})
}
