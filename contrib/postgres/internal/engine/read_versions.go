// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// Digests implements external.VersionReader.
func (r reader) Digests(ctx context.Context, table uint32) (digests external.Digests, err error) {
	sql := fmt.Sprintf("SELECT version %% %d, count(*), sum(version) FROM @rows WHERE table_id = %d GROUP BY 1",
		external.Buckets, table)
	found, err := only(r.query(ctx, r.e.sql(sql)))
	for _, columns := range found {
		f := fields{columns: columns}
		bucket := f.number()
		digest := external.Digest{Rows: f.number(), Sum: string(f.next())}
		if f.invalid || bucket < 0 || bucket >= external.Buckets {
			return digests, errResult
		}
		digests[bucket] = digest
	}
	return digests, err
}

// Versions implements external.VersionReader.
func (r reader) Versions(ctx context.Context, table uint32, buckets []int, from []byte, limit int) (rows []external.Row, err error) {
	var list []string
	for _, b := range buckets {
		list = append(list, strconv.Itoa(b))
	}
	sql := fmt.Sprintf(`SELECT encode(key, 'hex'), slot, version, '' FROM @rows
		WHERE table_id = %d AND key >= $1 AND version %% %d IN (%s) ORDER BY key LIMIT %d`,
		table, external.Buckets, strings.Join(list, ","), limit)
	found, err := only(r.query(ctx, r.e.sql(sql, bytea(from))))
	for _, columns := range found {
		f := fields{columns: columns}
		row := f.row(table)
		if f.invalid || !slices.Contains(buckets, external.BucketOf(row.Version)) {
			return nil, errResult
		}
		rows = append(rows, row)
	}
	return rows, err
}
