// SPDX-License-Identifier: Apache-2.0

package large

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// Bucket has the large values of one task, as chunks in its log.
type Bucket struct{ Last string } // the cursor of the last chunk

var (
	chunks  = place.Log[[]byte]("chunks")
	buckets = place.Entities("bucket", newBucket, chunks)
)

func newBucket(context.Context, *banyan.Self) (*Bucket, error) { return &Bucket{}, nil }

// Open creates a bucket. It is safe to repeat.
type Open struct{}

func (Open) Call(b *Bucket, self *banyan.Self) (_ struct{}, err error) {
	if b.Last == "" {
		b.Last, err = chunks.Add(self, nil)
	}
	return struct{}{}, err
}

// AddChunk fails unless the bucket exists, so a late step cannot undo an erasure.
type AddChunk struct{ Data []byte }

func (AddChunk) IfExists() bool { return true }

func (m AddChunk) Call(b *Bucket, self *banyan.Self) (_ Chunk, err error) {
	previous := b.Last
	b.Last, err = chunks.Add(self, m.Data)
	return Chunk{After: previous, Cursor: b.Last}, err
}

func init() {
	banyan.RegisterCall[Open]("%open_bucket")
	banyan.RegisterCall[AddChunk]("%add_chunk")
}

// Blob refers to a large value.
type Blob struct {
	Bucket string
	Chunks []Chunk
}

// Chunk is a position in the log of a bucket.
type Chunk struct{ After, Cursor string }

func put(ctx context.Context, bucket string, data []byte) (Blob, error) {
	blob := Blob{Bucket: bucket}
	for part := range slices.Chunk(data, 250<<10) {
		// A retry may have other bytes, so each chunk is a new message.
		chunk, err := banyan.Call(ctx, buckets.Of(bucket), AddChunk{part}, place.Once(rand.Text()))
		if errors.Is(err, place.ErrNoEntity) {
			return Blob{}, place.Permanent(err) // erased
		}
		if err != nil {
			return Blob{}, err
		}
		blob.Chunks = append(blob.Chunks, chunk)
	}
	return blob, nil
}

func copyTo(ctx context.Context, w io.Writer, blob Blob) error {
	for _, chunk := range blob.Chunks {
		page, _, err := chunks.Page(ctx, blob.Bucket, chunk.After, 1, place.Oldest)
		if err != nil {
			return err
		}
		if len(page) == 0 || page[0].Cursor != chunk.Cursor {
			return place.Permanent(place.ErrNoEntry) // erased
		}
		if _, err := w.Write(page[0].Entry); err != nil {
			return err
		}
	}
	return nil
}

// Renderer produces a report.
type Renderer func(ctx context.Context) ([]byte, error)

var reports = workflow.Define("report", func(r *workflow.Run, bucket string) (Blob, error) {
	return workflow.Step(r, "render", render, bucket)
})

func render(ctx context.Context, bucket string) (Blob, error) {
	pdf, err := service.Use[Renderer](ctx)(ctx)
	if err != nil {
		return Blob{}, err
	}
	return put(ctx, bucket, pdf)
}

func startReport(ctx context.Context, user, id string) error {
	key := user + "/" + id
	if _, err := banyan.Call(ctx, buckets.Of(key), Open{}); err != nil {
		return err
	}
	return reports.Start(ctx, key, key)
}

func eraseBuckets(ctx context.Context, user string) error {
	for key, err := range buckets.Keys(ctx, user+"/") {
		if err == nil {
			err = buckets.Delete(ctx, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
