// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

func TestMain(m *testing.M) {
	if os.Getenv("SHOP_NODE") != "" {
		main()
	}
	os.Exit(m.Run())
}

func startShop(t *testing.T, nodes int) *harness.Cluster {
	needs.Elixir(t)
	c, err := harness.New(t).NewCluster(harness.Self().WithEnv("SHOP_NODE=1", "BANYAN_ERLANG=hidden"), nodes, threenodes.Cookie)
	harness.Check(t, err)
	c.AdminOnly = true
	harness.Check(t, c.Up(t.Context()))
	return c
}

// elixir runs a script on a node that knows only the first node of the shop.
func elixir(t *testing.T, c *harness.Cluster, name, script string) harness.Command {
	home := t.TempDir()
	cmd := harness.Cmd(needs.Elixir(t), "--name", name+"@127.0.0.1", "--cookie", threenodes.Cookie,
		"--erl", "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", script, c.Nodes[0].Name)
	return cmd.WithEnv("HOME="+home, "MIX_INSTALL_DIR="+home, "LC_ALL=C.UTF-8", fmt.Sprint("ERL_EPMD_PORT=", c.EPMDPort))
}

func TestTour(t *testing.T) {
	const want = `add: {:ok, 2}
the same click again: {:ok, 2}
add none: {:refused, :invalid_count}
watched: %{"tea" => 2}
followed: "tea"
the largest cart: 2
mailed: "Welcome"
checkout: {:ok, 700}
mailed: "Thank you"`
	got := harness.Run(t, elixir(t, startShop(t, 1), "web", "web/tour.exs"))
	if !strings.HasSuffix(strings.TrimSpace(got), want) { // Mix first reports what it compiles
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func mix(t *testing.T, args ...string) harness.Command {
	home := t.TempDir()
	cmd := harness.Cmd(needs.Elixir(t), append([]string{"-S", "mix"}, args...)...)
	cmd.Dir = "web"
	return cmd.WithEnv("HOME="+home, "MIX_BUILD_ROOT="+home, "LC_ALL=C.UTF-8")
}

func TestElixirTestsNeedNoGoNode(t *testing.T) {
	if out := harness.Run(t, mix(t, "test")); !regexp.MustCompile(`2 tests, 0 failures|2 passed`).MatchString(out) {
		t.Error(out)
	}
}

func TestElixirRelease(t *testing.T) {
	needs.Time(t)
	c, dir := startShop(t, 1), t.TempDir()
	harness.Run(t, mix(t, "release", "--path", dir).WithEnv("MIX_ENV=prod"))
	release := func(args ...string) harness.Command {
		return harness.Cmd(filepath.Join(dir, "bin", "web"), args...).WithEnv("RELEASE_DISTRIBUTION=name",
			"RELEASE_NODE=web@127.0.0.1", "RELEASE_COOKIE="+threenodes.Cookie, "HOME="+dir, "LC_ALL=C.UTF-8",
			"ERL_AFLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", fmt.Sprint("ERL_EPMD_PORT=", c.EPMDPort))
	}

	// "eval" is not distributed. With this timeout, a request that waited would outlast the test.
	const add = `IO.inspect(Shop.add_item("ann", "tea", 2, once: 1, timeout: 600_000))`
	if out := harness.Run(t, release("eval", "Application.ensure_all_started(:web); "+add)); !strings.Contains(out, "RELEASE_COOKIE") {
		t.Errorf("without distribution: got %s", out)
	}

	harness.Start(t, release("start"))
	harness.Check(t, c.Await(t.Context(), "a call of the release", func(ctx context.Context) error {
		if out, err := release("rpc", add).Run(ctx); !strings.Contains(out, "{:ok, 2}") {
			return fmt.Errorf("got %s, %v", out, err)
		}
		return nil
	}))
}

// webTier is the Elixir nodes that run testdata/load.exs.
type webTier struct {
	t     *testing.T
	nodes []*harness.Process
	jobs  map[string]map[string]bool // the subjects of mails, by "enqueued" and "ran"
}

// do runs a command on all nodes.
func (w *webTier) do(command string) {
	for _, n := range w.nodes {
		harness.Check(w.t, n.Send(command))
		for line := ""; line != "done"; {
			var err error
			line, err = n.Line(harness.Timeout)
			harness.Check(w.t, err)
			event, subjects, _ := strings.Cut(line, ": ")
			if w.jobs[event] == nil {
				continue
			}
			for subject := range strings.SplitSeq(subjects, ",") {
				w.jobs[event][subject] = true
			}
		}
	}
}

func TestDeployAndPause(t *testing.T) {
	needs.Time(t)
	needs.Signals(t)
	c := startShop(t, 3)
	web := &webTier{t: t, jobs: map[string]map[string]bool{"enqueued": {}, "ran": {}}}
	for _, name := range []string{"web1", "web2"} {
		web.nodes = append(web.nodes, harness.Start(t, elixir(t, c, name, "testdata/load.exs")))
	}

	web.do("plain")
	for _, n := range c.Nodes {
		<-time.After(time.Second) // the load reaches the node that has just started
		harness.Check(t, n.Stop(syscall.SIGTERM, harness.Timeout))
		harness.Check(t, c.Up(t.Context()))
	}
	web.do("stop")
	deployed := len(web.jobs["enqueued"])

	web.do("once")
	<-time.After(time.Second)
	c.Nodes[0].Pause()
	<-time.After(15 * time.Second) // longer than the timeout of a request
	c.Nodes[0].Resume()
	harness.Check(t, c.Ready(t.Context()))
	web.do("stop")

	harness.Check(t, c.Await(t.Context(), "all jobs", func(context.Context) error {
		web.do("mails")
		if ran, all := len(web.jobs["ran"]), len(web.jobs["enqueued"]); ran != all {
			return fmt.Errorf("%d of %d have run", ran, all)
		}
		return nil
	}))
	t.Logf("%d calls and as many jobs in the deploy, and %d in the pause", deployed, len(web.jobs["enqueued"])-deployed)
}
