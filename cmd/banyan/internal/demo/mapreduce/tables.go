// SPDX-License-Identifier: Apache-2.0

package mapreduce

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/service"
)

// maxBatch is the size of the segments at which a transaction takes no more. One may write 4 MiB.
const maxBatch = 2 << 20

// tables hold all durable state of the job. A piece is identified by the number of its first file.
type tables struct {
	db   *db.DB
	node banyan.Atom

	segments *db.Table[segmentKey, []byte]
	pieces   *db.Table[int, []index.FileResult] // a piece with a row has all its segments, and is in totals once
	totals   *db.Table[totalKey, int64]
}

// segmentKey sorts the segments of a shard by piece.
type segmentKey struct{ Shard, Piece, Number int }

type totalKey struct {
	Node banyan.Atom
	Unit Unit
}

func openTables(ctx context.Context, s *service.Service) (_ *tables, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // the other nodes may be restarting too
	defer cancel()
	t := &tables{db: s.DB, node: s.Node.Name()}
	t.segments, err = db.NewTable[segmentKey, []byte](ctx, s.DB, "segments")
	if err != nil {
		return nil, err
	}
	t.pieces, err = db.NewTable[int, []index.FileResult](ctx, s.DB, "pieces")
	if err != nil {
		return nil, err
	}
	t.totals, err = db.NewTable[totalKey, int64](ctx, s.DB, "totals")
	return t, err
}

// commit stores the result of a piece. It may be repeated, on any node.
func (t *tables) commit(ctx context.Context, piece index.Piece, files []index.FileResult, segments []index.Segment) error {
	if err := t.putSegments(ctx, piece.First, segments); err != nil {
		return err
	}
	var words int64
	for _, file := range files {
		words += int64(file.Words)
	}
	return t.db.Update(ctx, func(tx *db.Tx) error {
		if _, counted, err := t.pieces.Lookup(tx, piece.First); err != nil || counted {
			return err
		}
		return errors.Join(
			t.pieces.Put(tx, piece.First, files),
			db.Add(tx, t.totals, totalKey{t.node, Pieces}, 1),
			db.Add(tx, t.totals, totalKey{t.node, Bytes}, piece.Bytes),
			db.Add(tx, t.totals, totalKey{t.node, Words}, words))
	})
}

// putSegments may use several transactions, because each attempt at a piece writes the same rows.
func (t *tables) putSegments(ctx context.Context, piece int, segments []index.Segment) error {
	for start, end := 0, 0; start < len(segments); start = end {
		for size := 0; end < len(segments) && size < maxBatch; end++ {
			size += len(segments[end].Lines)
		}
		err := t.db.Update(ctx, func(tx *db.Tx) (err error) {
			for i := start; i < end && err == nil; i++ {
				err = t.segments.Put(tx, segmentKey{segments[i].Shard, piece, i}, segments[i].Lines)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// shard returns the concatenated segments of a shard.
func (t *tables) shard(ctx context.Context, shard int) (lines []byte, err error) {
	err = t.db.View(ctx, func(tx *db.Tx) error {
		lines = nil // the function of a transaction may run several times
		for row, err := range t.segments.All(tx, db.Within(segmentKey{Shard: shard}, segmentKey{Shard: shard + 1})) {
			if err != nil {
				return err
			}
			lines = append(lines, row.Value...)
		}
		return nil
	})
	return lines, err
}

// committed returns the results of the pieces that are committed.
func (t *tables) committed(ctx context.Context) (pieces map[int][]index.FileResult, err error) {
	err = t.db.View(ctx, func(tx *db.Tx) error {
		pieces = map[int][]index.FileResult{}
		for row, err := range t.pieces.All(tx, db.Range[int]{}) {
			if err != nil {
				return err
			}
			pieces[row.Key] = row.Value
		}
		return nil
	})
	return pieces, err
}

// counted returns what each node has committed.
func (t *tables) counted(ctx context.Context) (totals Totals, err error) {
	err = t.db.View(ctx, func(tx *db.Tx) error {
		totals = Totals{Pieces: {}, Bytes: {}, Words: {}}
		for row, err := range t.totals.All(tx, db.Range[totalKey]{}) {
			if err != nil {
				return err
			}
			totals[row.Key.Unit][row.Key.Node] = row.Value
		}
		return nil
	})
	return totals, err
}
