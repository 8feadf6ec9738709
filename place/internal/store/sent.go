// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/db"
)

// A turn that runs again may repeat a transaction. Each post or job of that transaction commits with a row which says
// that it has been sent. These rows belong to no shard, because any node writes them. A second space lists them by
// their expiry; as with receipts, an entry there is only a hint.
const (
	spaceSent    = "sent"
	spaceSentTTL = "sent/ttl"
)

// Sent says that a transaction has stored a post or a job.
type Sent struct {
	Bucket  int // chooses the group that stores it
	ID      string
	Expires int64
	// Digest and Detail are the fingerprint of the message, or empty.
	Digest, Detail string
	// Count is 0 except in the rows of CountSent.
	Count int
}

func (s Sent) key() rowKey { return rowKey{Space: spaceSent, Slot: s.Bucket, Name: s.ID} }

func (s Sent) hintKey() rowKey {
	return rowKey{Space: spaceSentTTL, Slot: s.Bucket, At: s.Expires, Name: s.ID}
}

// ExtendSent makes the stored row with the id of s last as long as s. It reports whether there is such a row.
func (d *DB) ExtendSent(tx *db.Tx, s Sent) (ok bool, _ error) {
	found, ok, err := d.FindSent(tx, s)
	if err != nil || !ok || found.Expires >= s.Expires {
		return ok, err
	}
	found.Expires = s.Expires
	return true, d.PutSent(tx, found)
}

// CountSent adds one to the count of a row, and returns the result.
func (d *DB) CountSent(tx *db.Tx, s Sent) (int, error) {
	earlier, _, err := d.FindSent(tx, s)
	if err != nil {
		return 0, err
	}
	s = s.Replacing(earlier)
	s.Count = earlier.Count + 1
	return s.Count, d.PutSent(tx, s)
}

// Replacing returns s with the expiry of an earlier row, if that is later.
func (s Sent) Replacing(earlier Sent) Sent {
	s.Expires = max(s.Expires, earlier.Expires)
	return s
}

var errSentDamaged = errors.New("the record of a sent post is damaged")

// FindSent returns the stored row with the id of s. The result is zero if there is none, or it has expired.
func (d *DB) FindSent(tx *db.Tx, s Sent) (found Sent, ok bool, _ error) {
	value, ok, err := tablesOf(d).shards.Lookup(tx, s.key())
	if err != nil || !ok {
		return Sent{}, false, err
	}
	in := Varints{Rest: value}
	found = Sent{Bucket: s.Bucket, ID: s.ID, Expires: int64(in.Next()), Digest: string(in.Bytes()), Detail: string(in.Bytes())}
	if len(in.Rest) > 0 {
		found.Count = int(in.Next())
	}
	if in.Err != nil {
		return Sent{}, false, fmt.Errorf("%w: %w", errSentDamaged, in.Err)
	}
	if d.clock.Expired(found.Expires, ReceiptLifetime) {
		return Sent{}, false, nil
	}
	return found, true, nil
}

// PutSent writes s.
func (d *DB) PutSent(tx *db.Tx, s Sent) error {
	value := appendTexts(binary.AppendUvarint(nil, uint64(s.Expires)), s.Digest, s.Detail)
	if s.Count > 0 {
		value = binary.AppendUvarint(value, uint64(s.Count))
	}
	if err := tablesOf(d).shards.Put(tx, s.key(), value); err != nil {
		return err
	}
	return tablesOf(d).shards.Put(tx, s.hintKey(), nil)
}

// DeleteSent deletes a result of FindSent.
func (d *DB) DeleteSent(tx *db.Tx, s Sent) error {
	if err := tablesOf(d).shards.Delete(tx, s.key()); err != nil {
		return err
	}
	return tablesOf(d).shards.Delete(tx, s.hintKey())
}

// appendTexts appends the length and the bytes of each text.
func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

// SweepSent deletes the rows that have expired. Any node may call it.
func (d *DB) SweepSent(ctx context.Context) error {
	horizon := d.clock.Horizon(ReceiptLifetime)
	from, end := sharedRange(spaceSentTTL)
	for limit := 1; ; {
		page, err := d.glance(ctx, from, end, limit)
		if err != nil || len(page) == 0 {
			return err
		}
		bucket := page[0].Key.Slot
		var due []rowKey
		for _, hint := range page {
			if hint.Key.Slot == bucket && hint.Key.At <= horizon {
				due = append(due, hint.Key)
			}
		}
		if err := d.expireSent(ctx, due); err != nil {
			return err
		}
		if len(due) < len(page) { // the rest of this bucket expires later
			from = rowKey{Space: spaceSentTTL, Slot: bucket + 1}
			limit = 1
			continue
		}
		from = due[len(due)-1]
		from.Sub += "\x00"
		limit = sweepPage
	}
}

// expireSent deletes hints, and their rows unless those have been renewed. A damaged row is deleted, too.
func (d *DB) expireSent(ctx context.Context, hints []rowKey) error {
	if len(hints) == 0 {
		return nil
	}
	return d.update(ctx, func(tx *db.Tx) error {
		for _, hint := range hints {
			key := Sent{Bucket: hint.Slot, ID: hint.Name}.key()
			value, exists, err := tablesOf(d).shards.Lookup(tx, key)
			if expires, _ := binary.Uvarint(value); err == nil && exists && int64(expires) <= hint.At {
				err = tablesOf(d).shards.Delete(tx, key)
			}
			if err == nil {
				err = tablesOf(d).shards.Delete(tx, hint)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
