// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/wholefile"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/task"
)

// Coordinator runs the job, on one node at a time.
var Coordinator = place.Singleton("coordinator", newCoordinator, place.Unsaved())

const (
	maxAttempts = 20 // of one coordinator
	retryDelay  = 500 * time.Millisecond
)

// coordinator has no durable state. Its fields belong to the goroutine of run.
type coordinator struct {
	config    Config
	node      *banyan.Node
	tables    *tables
	workers   *route.Router[*worker]
	progress  Progress
	published *ets.Set[string, Progress]
}

// newCoordinator starts a process without state or messages. When that stops or moves, Banyan cancels its goroutine
// and deletes its table.
func newCoordinator(_ context.Context, self *banyan.Self) (*struct{}, error) {
	published, err := ets.NewSet[string, Progress](self, progressTable, ets.With(ets.Public))
	if err != nil {
		return nil, err
	}
	c := &coordinator{
		config: service.Use[Config](self),
		node:   self.Node(),
		tables: service.Use[*tables](self),
		// Workers are slow on purpose, which is no reason to eject them.
		workers:   route.New(self.Node(), workers, route.LeastLoaded, route.SlowStart(-1), route.Ejection{Off: true}),
		progress:  Progress{Term: place.Token(self).Value(), Phase: Starting},
		published: published,
	}
	self.Go(c.run)
	return &struct{}{}, nil
}

// run repeats the job after errors that the router does not retry, such as a commit without a quorum.
func (c *coordinator) run(ctx context.Context) error {
	for range maxAttempts {
		err := c.attempt(ctx)
		if err == nil || ctx.Err() != nil {
			return nil
		}
		c.node.Logger().Warn("attempt at the job failed", "error", err)
		c.progress.Error = err.Error()
		if err := c.published.Insert(progressKey, c.progress); err != nil {
			return err
		}
		backoff.Sleep(ctx, retryDelay)
	}
	c.progress.Phase = Failed
	return c.published.Insert(progressKey, c.progress)
}

// attempt does the part of the job that is left.
func (c *coordinator) attempt(ctx context.Context) error {
	plan, err := index.Walk(c.config.Dir)
	if err != nil {
		return err
	}
	c.progress.Pieces = int64(len(plan.Pieces))
	c.progress.Bytes = plan.Bytes
	if err := c.mapPieces(ctx, plan); err != nil {
		return err
	}
	if err := c.reduceShards(ctx); err != nil {
		return err
	}
	if err := c.writeIndex(ctx, plan); err != nil {
		return err
	}
	return c.publish(ctx, Done)
}

func (c *coordinator) mapPieces(ctx context.Context, plan *index.Plan) error {
	committed, err := c.tables.committed(ctx)
	if err != nil {
		return err
	}
	perByte := float64(c.config.Least) * float64(c.config.Nodes*c.config.Workers) / float64(max(plan.Bytes, 1))
	var calls []mapPiece
	for i, piece := range plan.Pieces {
		if committed[piece.First] == nil {
			duration := min(time.Duration(perByte*float64(piece.Bytes)), c.config.Least)
			calls = append(calls, mapPiece{piece, plan.Paths(i), duration})
		}
	}
	return distribute(ctx, c, Mapping, calls)
}

func (c *coordinator) reduceShards(ctx context.Context) error {
	var calls []reduceShard
	for shard := range c.config.Shards {
		calls = append(calls, reduceShard{shard})
	}
	return distribute(ctx, c, Reducing, calls)
}

// distribute sends each call to the least loaded worker of the cluster, and returns the first error.
func distribute[Q banyan.Query[*worker, struct{}]](ctx context.Context, c *coordinator, phase Phase, calls []Q) error {
	call := func(ctx context.Context, q Q) (struct{}, error) {
		return banyan.Call(ctx, c.workers, q, banyan.Timeout((maxBacklog+1)*c.config.Least+time.Minute))
	}
	inFlight := task.MaxConcurrency(2 * c.config.Nodes * c.config.Workers) // so that each has its next call waiting
	failure := c.publish(ctx, phase)
	for _, err := range task.Stream(ctx, c.node, slices.Values(calls), call, inFlight, task.Unordered(), task.Timeout(-1)) {
		failure = cmp.Or(failure, err, c.publish(ctx, phase))
	}
	return failure
}

func (c *coordinator) writeIndex(ctx context.Context, plan *index.Plan) error {
	committed, err := c.tables.committed(ctx)
	if err != nil {
		return err
	}
	var files []index.FileResult
	for _, piece := range plan.Pieces {
		files = append(files, committed[piece.First]...)
	}
	shards := make([][]byte, c.config.Shards)
	for i := range shards {
		shards[i], err = os.ReadFile(c.config.shardFile(i))
		if err != nil {
			return err
		}
	}
	return wholefile.Write(c.config.IndexFile(), func(w io.Writer) (err error) {
		c.progress.Summary, err = index.Write(w, plan, files, shards)
		return err
	})
}

// publish makes the progress visible to [Poll].
func (c *coordinator) publish(ctx context.Context, phase Phase) error {
	counted, err := c.tables.counted(ctx)
	if err != nil {
		return err
	}
	c.progress.Phase = phase
	c.progress.Counted = counted
	c.progress.Retried = c.workers.Stats().Retried
	return c.published.Insert(progressKey, c.progress)
}
