// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"context"
	"encoding/binary"

	"github.com/banyan-go/banyan/db"
)

// One row says that an operator has accepted the losses of a restore. Backups include it, so it has the time of that
// restore: in a database that is restored later, it means nothing.

func acceptedKey() rowKey { return rowKey{Space: "accepted"} }

func acceptedValue(restored int64) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(restored))
}

// AcceptRestore records that the restore of a time is accepted, and no other.
func (d *DB) AcceptRestore(ctx context.Context, restored int64) error {
	return d.update(ctx, func(tx *db.Tx) error {
		return tablesOf(d).shards.Put(tx, acceptedKey(), acceptedValue(restored))
	})
}

// RestoreAccepted reports whether the restore of a time is accepted.
func (d *DB) RestoreAccepted(ctx context.Context, restored int64) (bool, error) {
	var value []byte
	err := d.view(ctx, func(tx *db.Tx) (err error) {
		value, err = tablesOf(d).shards.Get(tx, acceptedKey())
		return err
	})
	if err != nil {
		return false, err
	}
	return bytes.Equal(value, acceptedValue(restored)), nil
}
