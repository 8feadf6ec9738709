// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A read fails once, in the middle of a slot. The iterator then looks exhausted, and its next seek clears the error.
func TestScanReportsFailedRead(t *testing.T) {
	for more := range uint16(2) {
		var failNext atomic.Bool
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && failNext.Swap(false) {
				return syscall.EIO
			}
			return nil
		}))
		options := &pebble.Options{FS: fs, DisableTableStats: true}
		options.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
		db, err := pebble.Open("db", options)
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint32(2000) {
			key := binary.BigEndian.AppendUint32(Prefix(uint16(i%2), 1), i)
			err = errors.Join(err, db.Set(key, make([]byte, 1000), pebble.NoSync))
		}
		scan := Scan{From: Prefix(0, 1), To: After(Prefix(0, 1)), More: more}
		from, to := scan.Bounds()
		err = errors.Join(err, db.Flush())
		it, iterErr := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		if err := errors.Join(err, iterErr); err != nil {
			t.Fatal(err)
		}
		rows := 0
		err = EachSlot(scan, it, func(_, _ []byte) error {
			failNext.Store(rows == 0)
			for rows++; it.Next(); rows++ {
			}
			return nil
		})
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("%d slots: got %d rows and %v, want EIO", more+1, rows, err)
		}
		_ = it.Close() // it repeats the error
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}
