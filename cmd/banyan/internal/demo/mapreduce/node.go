// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
)

// Config describes the job. All nodes have the same, and share both directories.
type Config struct {
	Dir     string // the files to index
	OutDir  string // for the reduced shards and the index
	Nodes   int    // at the start
	Workers int    // on each node
	Readers int    // on each node
	Shards  int
	Least   time.Duration // workers slow down, so that the initial nodes need this long for the job
}

// IndexFile returns the path of the job's result.
func (c Config) IndexFile() string { return filepath.Join(c.OutDir, "cluster.index") }

func (c Config) shardFile(shard int) string {
	return filepath.Join(c.OutDir, fmt.Sprint("shard-", shard))
}

// Types that cross nodes or are stored need a name.
func init() {
	banyan.RegisterCall[mapPiece]("%map_piece")
	banyan.RegisterCall[reduceShard]("%reduce_shard")
	banyan.RegisterType[index.FileResult]("%file_result")
	banyan.RegisterType[Progress]("%progress")
}

// Options returns the options of a node. Pass them to service.Main, together with [Coordinator].
func Options(c Config) []service.Option {
	return []service.Option{
		service.Provide(func(context.Context, *service.Service) (Config, error) { return c, nil }),
		service.Provide(openTables),
		service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
			// If the groups are lost, RestForOne restarts their members, which then join again.
			return app.Start(ctx, s.Node, supervisor.New("demo", supervisor.RestForOne,
				supervisor.With(banyan.Name("demo")),
				supervisor.Intensity(10, 10*time.Second),
				supervisor.Spec{ID: "groups", Start: scope.Launch},
				supervise("reader", c.Readers, newReader),
				supervise("worker", c.Workers, newWorker)))
		}),
		service.Start(serveStatus),
	}
}

// supervise returns a supervisor of n servers, which are registered as name_1, name_2 and so on.
func supervise[S *reader | *worker](name string, n int, start func(context.Context, *banyan.Self) (S, error)) *supervisor.Tree {
	// A server cannot start while the groups are down. Without a delay, its failed starts could exhaust the intensity
	// of both supervisors before the root has received the exit of the groups.
	backoff := supervisor.Backoff(10*time.Millisecond, time.Second)
	var items []supervisor.Item
	for i := range n {
		id := fmt.Sprintf("%s_%d", name, i+1)
		items = append(items, supervisor.Worker(id, start, backoff, supervisor.With(banyan.Name(banyan.Atom(id)))))
	}
	return supervisor.New(name+"s", supervisor.OneForOne, items...)
}
