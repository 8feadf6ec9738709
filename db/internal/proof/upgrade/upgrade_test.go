// SPDX-License-Identifier: Apache-2.0

//go:build unix

// The tests of this package have nodes of two builds in one database: the present one, and that of commit 5d72ca1.
//
//	BANYAN_TESTS=all go test ./db/internal/proof/upgrade -v
//
// The older sources come from the git history, or from the directory in -old. .ci/nightly runs the tests.
package upgrade

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var (
	old   = flag.String("old", "", "a directory with the sources of the older build; by default they come from git")
	grace = flag.Duration("each", 3*time.Second, "how long nodes count between two restarts")
)

type run struct {
	t              *testing.T
	dir, meet      string
	port           int
	done, possible int
}

func (r *run) start(program, name string) *harness.Process {
	r.t.Helper()
	return harness.Start(r.t, harness.Cmd(program, name, r.dir, r.meet, fmt.Sprint(r.port)))
}

func (r *run) ready(n *harness.Process) {
	r.t.Helper()
	_, err := n.Expect("ready", harness.Timeout)
	harness.Check(r.t, err)
}

// stop ends a node, and books what it has counted.
func (r *run) stop(n *harness.Process) {
	r.t.Helper()
	var done, unknown int
	n.CloseInput()
	line, err := n.Line(harness.Timeout)
	_, bad := fmt.Sscanf(line, "counted %d, perhaps %d more", &done, &unknown)
	harness.Check(r.t, errors.Join(err, bad, n.Wait(harness.Timeout)))
	r.done, r.possible = r.done+done, r.possible+unknown
}

// TestNodeByNode: three nodes are updated one after the other, and go back, and are updated again, while all of them
// count. Nothing is lost, and nothing is counted twice.
func TestNodeByNode(t *testing.T) {
	needs.Nightly(t)
	sources := *old
	if sources == "" {
		sources = needs.Commit(t, "5d72ca1")
	}
	programs := map[string]string{"old": harness.BuildIn(t, sources, "testdata/node"), "new": harness.Build(t, "testdata/node")}

	r := &run{t: t, dir: t.TempDir(), meet: t.TempDir(), port: erltest.FreePort(t)}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	// This one keeps the port mapper, and reads in the end.
	me, err := banyan.Start("reader@127.0.0.1", banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(dist.New(dist.Config{
		Cookie: "upgrade", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: r.port, Listen: "127.0.0.1"}})))
	if err != nil {
		t.Fatal(err)
	}
	defer me.Stop(ctx)
	names := []string{"a", "b", "c"}
	nodes := map[string]*harness.Process{}
	for _, name := range names {
		nodes[name] = r.start(programs["old"], name)
	}
	for _, n := range nodes {
		r.ready(n)
	}
	time.Sleep(*grace) //lint:sleep processes count meanwhile
	for _, build := range []string{"new", "old", "new"} {
		for _, name := range names {
			r.stop(nodes[name])
			nodes[name] = r.start(programs[build], name)
			r.ready(nodes[name])
			t.Logf("%s runs the %s build; %d are counted", name, build, r.done)
			time.Sleep(*grace) //lint:sleep processes count meanwhile
		}
	}
	if _, err := cluster.Start(ctx, me, cluster.Config{Discovery: []cluster.Discovery{discover.Dir(r.meet)}, JoinTime: time.Second}); err != nil {
		t.Fatal(err)
	}
	if err := db.At("a@127.0.0.1").Upgrade(me.Context(ctx)); err != nil {
		t.Errorf("when all nodes are updated: %v", err)
	}
	time.Sleep(*grace) //lint:sleep processes count meanwhile
	for _, name := range names {
		if name != "c" {
			r.stop(nodes[name])
		}
		if name == "a" { // an older build refuses its folder now
			n := r.start(programs["old"], name)
			if line, _ := n.Line(harness.Timeout); line == "ready" || n.Running() {
				t.Error("an older build opens what it cannot read")
			}
			n.Kill()
			nodes[name] = r.start(programs["new"], name)
			r.ready(nodes[name])
		}
	}
	r.stop(nodes["a"])
	r.stop(nodes["c"])

	d := make(chan *db.DB, 3)
	for _, name := range names {
		n, err := banyan.Start(name+"@127.0.0.1", banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(dist.New(dist.Config{
			Cookie: "upgrade", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: r.port}})))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(ctx)
		if _, err := cluster.Start(ctx, n, cluster.Config{Discovery: []cluster.Discovery{discover.Dir(r.meet)}, JoinTime: time.Second}); err != nil {
			t.Fatal(err)
		}
		go func() {
			one, err := db.Start(ctx, n, db.Options{Dir: filepath.Join(r.dir, name)})
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			d <- one
		}()
	}
	for range names {
		one := <-d
		if one == nil {
			t.FailNow()
		}
		defer one.Close()
		up, down := 0, 0
		counts, err := db.NewTable[int, int](ctx, one, "counts", db.Partitioned())
		if err == nil {
			err = one.View(ctx, func(tx *db.Tx) error {
				up, down = 0, 0
				for row, err := range counts.All(tx, db.Range[int]{}) {
					if err != nil {
						return err
					}
					if row.Key < 100 {
						up += row.Value
					} else {
						down -= row.Value
					}
				}
				return nil
			})
		}
		if err != nil || up != down || up < r.done || up > r.done+r.possible {
			t.Errorf("the rows have %d and %d; %d are counted, and perhaps %d more (%v)", up, down, r.done, r.possible, err)
		}
	}
	t.Logf("%d are counted, %d perhaps", r.done, r.possible)
}
