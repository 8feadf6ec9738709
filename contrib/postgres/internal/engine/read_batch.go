// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/internal/external"
)

// scanEach returns NULL for a value above 1 KiB, which keeps the result small.
const scanEach = `SELECT r.n, encode(page.key, 'hex'), page.slot, page.version,
		CASE WHEN length(page.value) <= 1024 THEN encode(page.value, 'hex') END
	FROM unnest($2, $3) WITH ORDINALITY r(low, high, n),
		LATERAL (SELECT key, slot, version, value FROM @rows
			WHERE table_id = $1 AND key >= r.low AND key < r.high ORDER BY key LIMIT $4) page
	ORDER BY r.n, page.key`

// ScanEach implements external.BatchReader.
func (e *Engine) ScanEach(ctx context.Context, ranges []external.Range, limit int) ([]external.Page, error) {
	return e.newest().ScanEach(ctx, ranges, limit)
}

func (r reader) ScanEach(ctx context.Context, ranges []external.Range, limit int) ([]external.Page, error) {
	if !r.e.dialect.functions { // the query has been tested only on PostgreSQL
		return slices.Repeat([]external.Page{{More: true}}, len(ranges)), nil
	}
	var lows, highs array
	for _, in := range ranges {
		lows.bytes(in.From)
		highs.bytes(in.To)
	}
	table := ranges[0].Table
	request := r.e.sql(scanEach, number(int64(table)), lows.as(byteas), highs.as(byteas), number(int64(limit+1)))
	found, err := only(r.query(ctx, request))
	if err != nil {
		return nil, err
	}

	pages := make([]external.Page, len(ranges))
	for _, columns := range found {
		f := fields{columns: columns}
		n := int(f.number())
		if n < 1 || n > len(pages) {
			return nil, errResult
		}
		page := &pages[n-1]
		page.More = page.More || len(page.Rows) == limit || columns[len(columns)-1] == nil
		if page.More {
			continue
		}
		page.Rows = append(page.Rows, f.row(table))
		if f.invalid {
			return nil, errResult
		}
	}
	return pages, nil
}
