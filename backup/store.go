// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"io"
	"time"
)

// A Store holds backups as a flat set of named objects. Names contain no slash. Its methods are called
// concurrently, possibly from several nodes, and must return when ctx is done. Errors must not contain
// credentials.
type Store interface {
	// Put stores the contents of r under name, replacing any object of that name. The object must not become
	// visible until it is complete and durable, and not at all if reading r fails.
	Put(ctx context.Context, name string, r io.Reader) error
	// Get opens an object for reading. The reader is valid until ctx is done.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the objects whose names sort after the given name, in any order. It includes every object
	// whose Put has returned.
	List(ctx context.Context, after string) ([]Object, error)
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
}

// Object describes an object in a [Store].
type Object struct {
	Name     string
	Size     int64
	Modified time.Time
}
