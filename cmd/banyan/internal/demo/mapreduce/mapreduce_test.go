// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/service/servicetest"
)

// job runs the demo in virtual time.
type job struct {
	*servicetest.Cluster
	t      *testing.T
	client context.Context
	nodes  []banyan.Atom
}

func testConfig(t *testing.T) Config {
	c := Config{Dir: t.TempDir(), OutDir: t.TempDir(), Nodes: 3, Workers: 2, Readers: 2, Shards: 5, Least: 20 * time.Second}
	for i := range 100 {
		writeFile(t, c, fmt.Sprint(i), strings.Repeat(fmt.Sprintf("some words of file%d ", i), 100+i))
	}
	return c
}

func writeFile(t *testing.T, c Config, name, text string) {
	if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run calls f while the job runs, and returns the job's last progress.
func run(t *testing.T, c Config, f func(*job)) (last Progress) {
	parts := []any{Coordinator}
	for _, option := range Options(c) {
		parts = append(parts, option)
	}
	servicetest.RunService(t, c.Nodes, func(cluster *servicetest.Cluster) {
		j := &job{Cluster: cluster, t: t, client: cluster.Dial("launcher@sim")}
		for i := range c.Nodes {
			j.nodes = append(j.nodes, cluster.Service(i).Node.Name())
		}
		f(j)
		last, _ = j.await(func(p Progress) bool { return p.Phase == Done || p.Phase == Failed })
	}, parts...)
	return last
}

// await returns the first progress that is as wanted, and the node of its coordinator.
func (j *job) await(want func(Progress) bool) (Progress, int) {
	for range 1000 {
		for answer := range Poll(j.client, j.nodes) {
			if answer.Value.Term > 0 && want(answer.Value) {
				return answer.Value, j.Number(answer.Node)
			}
		}
		j.Pass(200 * time.Millisecond)
	}
	panic("the job is stuck")
}

func (j *job) awaitPieces(n int64) (coordinator int) {
	_, coordinator = j.await(func(p Progress) bool { return p.Counted.Sum(Pieces) >= n })
	return coordinator
}

// checkExact compares the index with the sequential one, and the totals with the index.
func checkExact(t *testing.T, c Config, p Progress) {
	t.Helper()
	var want bytes.Buffer
	summary, err := index.Sequential(t.Context(), c.Dir, &want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(c.IndexFile()); err != nil || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("wrong index: %v; %+v", err, p)
	}
	if p.Counted.Sum(Pieces) != p.Pieces || p.Counted.Sum(Bytes) != p.Bytes || p.Counted.Sum(Words) != int64(summary.Words) {
		t.Errorf("the totals do not add up to %d words: %+v", summary.Words, p)
	}
}

func TestCountsAreExactAfterFaults(t *testing.T) {
	faults := map[string]func(j *job, coordinator int){
		"coordinator's node killed": func(j *job, coordinator int) { j.Kill(coordinator) },
		"other node killed":         func(j *job, coordinator int) { j.Kill((coordinator + 1) % 3) },
		"drain":                     func(j *job, coordinator int) { j.Stop(coordinator) },
		"all nodes killed": func(j *job, _ int) {
			for i := range j.nodes {
				j.Kill(i)
			}
			var restarts sync.WaitGroup
			for i := range j.nodes {
				restarts.Go(func() {
					if err := j.Restart(i); err != nil {
						j.t.Error(err)
					}
				})
			}
			restarts.Wait()
		},
		"processes killed": func(j *job, coordinator int) {
			for _, name := range []banyan.Atom{"worker_1", "reader_1", banyan.Atom(scope)} {
				pid, _ := j.Service(coordinator).Node.Whereis(name)
				if err := banyan.SendExit(j.On(coordinator), pid, banyan.ErrKill); err != nil {
					j.t.Error(err)
				}
			}
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t)
			checkExact(t, c, run(t, c, func(j *job) { fault(j, j.awaitPieces(30)) }))
		})
	}
}

func TestRepeatedPieceCountsOnce(t *testing.T) {
	c := testConfig(t)
	plan, err := index.Walk(c.Dir)
	if err != nil {
		t.Fatal(err)
	}
	checkExact(t, c, run(t, c, func(j *job) {
		for _, node := range j.nodes {
			again := mapPiece{Piece: plan.Pieces[0], Paths: plan.Paths(0)}
			if _, err := banyan.Call(j.On(0), banyan.At[*worker]("worker_1", node), again, banyan.Timeout(time.Minute)); err != nil {
				t.Error(err)
			}
		}
	}))
}

func TestAddedNodeGetsWork(t *testing.T) {
	c := testConfig(t)
	var added banyan.Atom
	last := run(t, c, func(j *job) {
		j.awaitPieces(10)
		added = j.Service(j.Add()).Node.Name()
	})
	checkExact(t, c, last)
	if last.Counted[Pieces][added] < 10 {
		t.Errorf("%s got too little work: %v", added, last.Counted[Pieces])
	}
}

func TestPieceLargerThanTransaction(t *testing.T) {
	c := testConfig(t)
	c.Shards = 1
	var text strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&text, "w%050d ", i)
	}
	writeFile(t, c, "large", text.String())
	checkExact(t, c, run(t, c, func(*job) {}))
}

func TestLastingErrorFailsTheJob(t *testing.T) {
	c := testConfig(t)
	c.OutDir = filepath.Join(c.OutDir, "missing")
	if last := run(t, c, func(*job) {}); last.Phase != Failed || !strings.Contains(last.Error, c.OutDir) {
		t.Errorf("got %+v", last)
	}
}
