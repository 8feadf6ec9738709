// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"bytes"
	"slices"

	"github.com/banyan-go/banyan/internal/external"
)

// These limits are those of contrib/postgres.
const (
	maxPage       = 4096
	maxBatchValue = 1024
)

// tables has the rows of each table in the order of their keys. Results are copies, as if they had crossed a network.
type tables map[uint32][]external.Row

func search(rows []external.Row, key []byte) (int, bool) {
	return slices.BinarySearchFunc(rows, key, func(r external.Row, key []byte) int { return bytes.Compare(r.Bytes, key) })
}

func cloneRow(r external.Row) external.Row {
	r.Bytes, r.Value = bytes.Clone(r.Bytes), append([]byte{}, r.Value...)
	return r
}

// find returns the stored row, or the zero value.
func (t tables) find(k external.Key) external.Row {
	if i, ok := search(t[k.Table], k.Bytes); ok {
		return t[k.Table][i]
	}
	return external.Row{}
}

// within returns the stored rows of a range.
func (t tables) within(r external.Range) []external.Row {
	rows := t[r.Table]
	if r.To != nil {
		end, _ := search(rows, r.To)
		rows = rows[:end]
	}
	first, _ := search(rows, r.From)
	return rows[first:]
}

func (t tables) get(k external.Key) external.Row {
	if row := t.find(k); row.Version != 0 {
		return cloneRow(row)
	}
	return external.Row{Key: k}
}

func (t tables) scan(r external.Range, backward bool, limit, maxBytes int) (page external.Page) {
	rows, size := t.within(r), 0
	for i := range rows {
		if i == min(limit, maxPage) || size > maxBytes {
			page.More = true
			break
		}
		row := rows[i]
		if backward {
			row = rows[len(rows)-1-i]
		}
		size += len(row.Value)
		page.Rows = append(page.Rows, cloneRow(row))
	}
	return page
}

func (t tables) scanEach(ranges []external.Range, limit int) []external.Page {
	pages := make([]external.Page, len(ranges))
	for i, r := range ranges {
		for n, row := range t.within(r) {
			if n == limit || len(row.Value) > maxBatchValue {
				pages[i].More = true
				break
			}
			pages[i].Rows = append(pages[i].Rows, cloneRow(row))
		}
	}
	return pages
}
