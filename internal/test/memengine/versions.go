// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan/internal/external"
)

// Digests implements external.VersionReader.
func (r reader) Digests(ctx context.Context, table uint32) (external.Digests, error) {
	var digests external.Digests
	err := r(ctx, func(t tables) {
		var sums [external.Buckets]uint64
		for _, row := range t.within(external.Range{Table: table}) {
			b := external.BucketOf(row.Version)
			sums[b] += row.Version
			digests[b] = external.Digest{Rows: digests[b].Rows + 1, Sum: strconv.FormatUint(sums[b], 10)}
		}
	})
	if err != nil {
		return external.Digests{}, err
	}
	return digests, nil
}

// Versions implements external.VersionReader.
func (r reader) Versions(ctx context.Context, table uint32, buckets []int, from []byte, limit int) ([]external.Row, error) {
	in, buckets := external.Range{Table: table, From: bytes.Clone(from)}, slices.Clone(buckets)
	var rows []external.Row
	err := r(ctx, func(t tables) {
		for _, row := range t.within(in) {
			if len(rows) < limit && slices.Contains(buckets, external.BucketOf(row.Version)) {
				row.Value = nil
				rows = append(rows, cloneRow(row))
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}
