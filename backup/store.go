// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"io"
	"time"
)

// Store is a flat set of named objects. Names contain no slash. Its methods are called concurrently, also on several
// nodes, and must return when ctx is done. Errors must not contain credentials.
type Store interface {
	// Put stores everything that r yields, and replaces an object of the same name. The object must not be visible
	// until it is complete and durable, and never if r fails.
	Put(ctx context.Context, name string, r io.Reader) error
	// Get opens an object. The reader is valid until ctx is done.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the objects whose names sort after the given one, in any order. It includes every object whose Put
	// has returned.
	List(ctx context.Context, after string) ([]Object, error)
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
}

// Object is an entry of a [Store].
type Object struct {
	Name     string
	Size     int64
	Modified time.Time
}
