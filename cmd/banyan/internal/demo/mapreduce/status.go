// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"context"
	"errors"
	"iter"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service"
)

// The coordinator owns a table with one row. Readers do not wait for the coordinator.
const (
	progressTable = "progress"
	progressKey   = "job"
)

// Phase is the state of the job.
type Phase string

// The phases, in their order. The job finishes in Done or Failed.
const (
	Starting Phase = "starting"
	Mapping  Phase = "indexing"
	Reducing Phase = "collecting the index"
	Done     Phase = "done"
	Failed   Phase = "failed"
)

// Progress is a coordinator's view of the job.
type Progress struct {
	Term          uint64 // higher than that of any earlier coordinator; 0 on a node without one
	Phase         Phase
	Pieces, Bytes int64 // of the whole job
	Counted       Totals
	Retried       uint64        // calls that this coordinator's router has sent to another worker
	Summary       index.Summary // valid in Done
	Error         string        // of the last attempt that has failed
}

// Unit is a measure of work.
type Unit string

// The units of Totals.
const (
	Pieces Unit = "pieces"
	Bytes  Unit = "bytes"
	Words  Unit = "words"
)

// Totals is the work that each node has committed, in all its incarnations.
type Totals map[Unit]map[banyan.Atom]int64

// Sum returns the total of all nodes.
func (t Totals) Sum(unit Unit) (sum int64) {
	for _, n := range t[unit] {
		sum += n
	}
	return sum
}

// Poll yields the progress on each node. In an Erlang shell, rpc:call('a@127.0.0.1', demo, progress, []) does the same.
func Poll(ctx context.Context, nodes []banyan.Atom) iter.Seq[rpc.Outcome[Progress]] {
	return rpc.MultiCall[Progress](ctx, nodes, "demo", "progress")
}

func serveStatus(_ context.Context, s *service.Service) error {
	_, err := rpc.Start(s.Node, rpc.Func0("demo", "progress", func(context.Context) (Progress, error) {
		table, err := ets.ReadSet[string, Progress](s.Node, progressTable)
		if errors.Is(err, ets.ErrNoTable) { // the coordinator runs on another node
			return Progress{}, nil
		} else if err != nil {
			return Progress{}, err
		}
		progress, _ := table.Lookup(progressKey)
		return progress, nil
	}))
	return err
}
