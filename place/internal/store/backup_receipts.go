// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/extsort"
)

// The restore of a key undoes the calls since the backup, so their receipts must go: they are those that the key has,
// and the backup has not.

// maxKnownReceipts bounds a ReceiptSet, which travels in one message.
const maxKnownReceipts = 1 << 18

// ReceiptSet has the receipts of a key in a backup. It travels as a map, so it may gain fields.
type ReceiptSet struct {
	// Known is false if there are too many, or if an earlier release has read the backup.
	Known  bool
	Hashes []uint64 // of their ids, in order
}

func hashOfReceipt(id string) uint64 {
	sum := sha256.Sum256([]byte(id))
	return binary.BigEndian.Uint64(sum[:])
}

func (s *ReceiptSet) add(id string) {
	if s.Known && len(s.Hashes) == maxKnownReceipts {
		*s = ReceiptSet{}
	}
	if s.Known {
		s.Hashes = append(s.Hashes, hashOfReceipt(id))
	}
}

// undoable reports whether a receipt is that of a call to the key which can be repeated at any time: one with an
// idempotency key, or a nested one. The ids of other receipts begin with other letters.
func undoable(id string) bool { return strings.HasPrefix(id, "k") || strings.HasPrefix(id, "d") }

// receiptJoin finds the keys of the receipts in a backup, whose rows have only a hash of them.
type receiptJoin struct{ sorter extsort.Sorter[backupRow] }

func newReceiptJoin() *receiptJoin {
	return &receiptJoin{extsort.Sorter[backupRow]{Compare: backupRow.compare, Memory: sortMemory}}
}

// addKey adds a key whose receipts are wanted. It has no family, and so sorts before them.
func (j *receiptJoin) addKey(key string) error {
	return j.sorter.Add(backupRow{Key: receiptKey(key, "").Name, Sub: key}, 160+len(key))
}

func (j *receiptJoin) addReceipt(row backupRow) error {
	if !undoable(row.Sub) {
		return nil
	}
	row.Value = nil
	return j.sorter.Add(row, 160+len(row.Sub))
}

// each passes the wanted receipts to visit, under their keys.
func (j *receiptJoin) each(visit func(backupRow) error) error {
	var owner backupRow
	for row, err := range j.sorter.All() {
		switch {
		case err != nil:
			return err
		case row.Family == "":
			owner = row
		case row.Key == owner.Key:
			row.Key = owner.Sub
			if err := visit(row); err != nil {
				return err
			}
		}
	}
	return nil
}

// LaterReceipts passes the ids of the undoable receipts of a key that a backup lacks to visit, a page at a time, until
// that returns false. Any node may call it.
func (s *Space) LaterReceipts(ctx context.Context, key string, backup ReceiptSet, visit func(ids []string) (more bool, _ error)) error {
	if !backup.Known || !s.Indexed() {
		return nil
	}
	for from := receiptKey(key, "d"); ; {
		var page []db.Row[rowKey, []byte]
		err := s.viewShardOf(ctx, key, func(tx *db.Tx, id shardID) (err error) {
			page, err = readPage(tx, s.d.shards, id.key(from), id.key(receiptKey(key, "l")), sweepPage)
			return err
		})
		if err != nil || len(page) == 0 {
			return err
		}
		var ids []string
		for _, row := range page {
			id := row.Key.Sub
			if _, found := slices.BinarySearch(backup.Hashes, hashOfReceipt(id)); undoable(id) && !found {
				ids = append(ids, id)
			}
			from.Sub = id + "\x00"
		}
		if len(ids) == 0 {
			continue
		}
		if more, err := visit(ids); err != nil || !more {
			return err
		}
	}
}

// DeleteReceipts deletes receipts of the entry, with their details.
func (e *Entry) DeleteReceipts(ctx context.Context, ids []string) error {
	var rows []Row
	for _, id := range ids {
		rows = append(rows, Row{Key: receiptKey(e.key, id)}, Row{Key: receiptKey(e.key, detailPrefix+id)})
	}
	return e.shard.deleteRows(ctx, rows)
}
