// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"context"
	"io"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/wholefile"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service"
)

const scope pg.Scope = "demo_groups"

// A server joins its group when it starts. Banyan removes it when it exits or its node is lost.
var (
	readers = pg.In[*reader](scope, "readers")
	workers = pg.In[*worker](scope, "workers")
)

// reader reads files for the workers of its node. The number of readers limits the load on the disk.
type reader struct{ dir string }

func newReader(_ context.Context, self *banyan.Self) (*reader, error) {
	return &reader{service.Use[Config](self).Dir}, readers.Join(self, banyan.Me[*reader](self))
}

type readFiles struct{ Paths []string }

func (m readFiles) Call(r *reader, _ *banyan.Self) (texts []index.Text, _ error) {
	for _, path := range m.Paths {
		texts = append(texts, index.Read(r.dir, path))
	}
	return texts, nil
}

// maxBacklog is the number of earlier pieces for whose duration a piece waits at most.
const maxBacklog = 2

// worker maps pieces and reduces shards.
type worker struct {
	config    Config
	tables    *tables
	readers   *route.Router[*reader]
	busyUntil time.Time // when the last piece that it has taken may be committed
}

func newWorker(_ context.Context, self *banyan.Self) (*worker, error) {
	w := &worker{
		config:  service.Use[Config](self),
		tables:  service.Use[*tables](self),
		readers: route.New(self.Node(), readers.Local(), route.RoundRobin),
	}
	return w, workers.Join(self, banyan.Me[*worker](self))
}

// mapPiece asks a worker to count the words of some files, and to commit the result.
type mapPiece struct {
	Piece    index.Piece
	Paths    []string
	Duration time.Duration // the least time that the worker spends on it, so that a person can watch
}

// Idempotent lets the router repeat a call whose outcome is unknown.
func (mapPiece) Idempotent() bool { return true }

func (m mapPiece) Call(w *worker, self *banyan.Self) (struct{}, error) {
	// The backlog is limited, because a caller that has lost its connection leaves its pieces behind.
	backlog := min(max(time.Until(w.busyUntil), 0), maxBacklog*m.Duration)
	w.busyUntil = time.Now().Add(backlog + m.Duration)
	due := w.busyUntil
	texts, err := banyan.Call(self, w.readers, readFiles{m.Paths}, banyan.Timeout(time.Minute))
	if err != nil {
		return struct{}{}, err
	}
	files, segments := index.Map(m.Piece.First, texts, w.config.Shards)

	// The worker handles its next message while this piece waits for its time and for the database.
	reply := banyan.Defer[struct{}](self)
	tables := w.tables
	self.Go(func(ctx context.Context) error {
		backoff.Sleep(ctx, time.Until(due))
		// A reply fails only if the coordinator is gone, and the next one reads the tables.
		if err := tables.commit(ctx, m.Piece, files, segments); err != nil {
			_ = reply.Fail(err)
		} else {
			_ = reply.Reply(struct{}{})
		}
		return nil
	})
	return struct{}{}, nil
}

// reduceShard asks a worker to combine the segments of a shard into a file.
type reduceShard struct{ Shard int }

// Idempotent is true because the file is replaced atomically.
func (reduceShard) Idempotent() bool { return true }

func (m reduceShard) Call(w *worker, self *banyan.Self) (struct{}, error) {
	segments, err := w.tables.shard(self, m.Shard)
	if err != nil {
		return struct{}{}, err
	}
	lines, err := index.Reduce(segments)
	if err != nil {
		return struct{}{}, err
	}
	return struct{}{}, wholefile.Write(w.config.shardFile(m.Shard), func(file io.Writer) error {
		_, err := file.Write(lines)
		return err
	})
}
