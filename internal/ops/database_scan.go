// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

// The types are tuples on the wire, and cannot gain fields.
func init() {
	banyan.RegisterCall[tableInfosQuery]("banyan_db_tables")
	banyan.RegisterCall[scanQuery]("banyan_db_text")
	banyan.RegisterCall[staleScanQuery]("banyan_db_stale_text")
	banyan.RegisterType[TableInfo]("{}")
	banyan.RegisterType[RowText]("{}")
	banyan.RegisterType[ScanPage]("{}")
}

// Storage is db.Storage. Its values are stored in the definitions of tables.
type Storage byte

// The kinds of storage, which package db documents.
const (
	Disk Storage = iota
	RAM
	DiskRAM
)

// String returns "disk", "ram" or "disk+ram".
func (s Storage) String() string {
	switch s {
	case Disk:
		return "disk"
	case RAM:
		return "ram"
	case DiskRAM:
		return "disk+ram"
	}
	return fmt.Sprintf("storage %d", byte(s))
}

// TableInfo is db.TableInfo, which documents the fields.
type TableInfo struct {
	Name            string
	Key, Value      string
	Partition       string
	Storage         Storage
	Copies, Present int
	Lost            int
	LostAt          int64
}

// HalfRestored is the suffix of the names of tables that are being restored. They get their own names at the end, all
// at once.
const HalfRestored = " (half restored)"

// HalfRestored reports whether the table belongs to a restore that is in progress or was interrupted.
func (t TableInfo) HalfRestored() bool { return strings.HasSuffix(t.Name, HalfRestored) }

// TableInfos is db.Inspector.Tables.
func (d DB) TableInfos(ctx context.Context) ([]TableInfo, error) {
	return banyan.Call(ctx, d.server(), tableInfosQuery{})
}

type tableInfosQuery struct{}

func (tableInfosQuery) Call(b DatabaseBackend, self *banyan.Self) ([]TableInfo, error) {
	return b.TableInfos(self)
}

// RowText is a whole row. Key and Value are JSON.
type RowText struct{ Key, Value string }

// ScanQuery selects the row with Key if One is set. Otherwise it selects up to Most rows from Key, or from the
// ScanPage.Next of the last page, to just before the key Before.
type ScanQuery struct {
	Table, Key, Before string
	One                bool
	Next               []byte
	Most               int
}

// ScanPage is the answer to a ScanQuery.
type ScanPage struct {
	Rows []RowText
	More bool
	Next []byte
}

const rowsPerScanPage = 500

// Get is db.Inspector.Get.
func (d DB) Get(ctx context.Context, table, key string) (row RowText, ok bool, err error) {
	page, err := d.scanPage(ctx, ScanQuery{Table: table, Key: key, One: true, Most: 1})
	if err != nil || len(page.Rows) == 0 {
		return row, false, err
	}
	return page.Rows[0], true, nil
}

// Scan is db.Inspector.Rows.
func (d DB) Scan(ctx context.Context, table, from, before string, yield func(RowText) bool) error {
	q := ScanQuery{Table: table, Key: from, Before: before, Most: rowsPerScanPage}
	for {
		page, err := d.scanPage(ctx, q)
		if err != nil {
			return err
		}
		for _, row := range page.Rows {
			if !yield(row) {
				return nil
			}
		}
		if !page.More {
			return nil
		}
		q.Key, q.Next = "", page.Next
	}
}

func (d DB) scanPage(ctx context.Context, q ScanQuery) (ScanPage, error) {
	if d.Stale {
		return banyan.Call(ctx, d.server(), staleScanQuery(q))
	}
	return banyan.Call(ctx, d.server(), scanQuery(q))
}

type scanQuery ScanQuery

func (q scanQuery) Call(b DatabaseBackend, self *banyan.Self) (ScanPage, error) {
	return b.ScanRows(self, ScanQuery(q), false)
}

func (q scanQuery) Audit() audit.Action {
	if q.One {
		return audit.Action{Name: "db get", Object: q.Table + "/" + q.Key, Polled: true}
	}
	return audit.Action{Name: "db scan", Object: q.Table, Polled: true}
}

type staleScanQuery ScanQuery

func (q staleScanQuery) Call(b DatabaseBackend, self *banyan.Self) (ScanPage, error) {
	return b.ScanRows(self, ScanQuery(q), true)
}

func (q staleScanQuery) Audit() audit.Action { return scanQuery(q).Audit() }
