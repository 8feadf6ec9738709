// SPDX-License-Identifier: Apache-2.0

package external

import "context"

// Buckets is the number of buckets among which the rows of a table are distributed by their versions.
const Buckets = 1024

// BucketOf returns the bucket of a row.
func BucketOf(version uint64) int { return int(version % Buckets) }

// Digest summarizes the rows of a bucket. Versions rise, so it changes when they do.
type Digest struct {
	Rows int64
	Sum  string // of their versions, in any notation
}

// Digests has the zero Digest for an empty bucket.
type Digests [Buckets]Digest

// VersionReader finds the rows that have changed, without reading their values.
type VersionReader interface {
	// Digests summarizes a table.
	Digests(ctx context.Context, table uint32) (Digests, error)
	// Versions returns the first limit rows of some buckets in the order of their keys, starting at from, without
	// values.
	Versions(ctx context.Context, table uint32, buckets []int, from []byte, limit int) ([]Row, error)
}
