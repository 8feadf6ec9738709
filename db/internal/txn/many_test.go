// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"encoding/binary"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// readMany is a store with rows, and a transaction that has read them all.
func readMany(t testing.TB, rows int) (*pebble.DB, *Entry) {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), FormatMajorVersion: pebble.FormatNewest})
	if err != nil {
		t.Fatal(err)
	}
	e := &Entry{Kind: KindCommit, At: 9}
	b := db.NewBatch()
	for i := range rows {
		key := binary.BigEndian.AppendUint64(Prefix(0, 1024), uint64(i))
		if err := b.Set(key, row(7, []byte("value")), nil); err != nil {
			t.Fatal(err)
		}
		e.Reads = append(e.Reads, Read{key, 7})
	}
	if err := b.Commit(pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	return db, e
}

// TestManyReads: of many rows that were read the one is found that has changed, has gone, or has come.
func TestManyReads(t *testing.T) {
	const rows = 4 * fewReads
	db, e := readMany(t, rows)
	defer db.Close()
	e.Reads = append(e.Reads, Read{append(Prefix(0, 1024), 0xff), 0}) // it was not there
	if key, err := Check(e, db, false); key != nil || err != nil {
		t.Errorf("%x has changed, %v", key, err)
	}
	for _, at := range []int{0, rows / 2, rows - 1, rows} {
		r := &e.Reads[at]
		for _, version := range []uint64{6, 0} {
			was := r.Version
			r.Version = version
			if version == was {
				r.Version = 3
			}
			if key, err := Check(e, db, false); string(key) != string(r.Key) || err != nil {
				t.Errorf("row %d had version %d, and %x has changed, %v", at, r.Version, key, err)
			}
			r.Version = was
		}
	}
}

// BenchmarkManyReads is how long a transaction that has read 100,000 rows holds up its group.
func BenchmarkManyReads(b *testing.B) {
	db, e := readMany(b, 100_000)
	defer db.Close()
	for b.Loop() {
		if key, err := Check(e, db, false); key != nil || err != nil {
			b.Fatal(key, err)
		}
	}
}
