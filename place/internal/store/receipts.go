// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// Receipt is the result of a call, in a row of its own. It outlives its entity.
type Receipt struct {
	ID      string
	Expires int64
	Digest  string // of the message; may be empty
	Detail  string // of the message; may be empty
	Outcome []byte
}

// receiptKey has a hash of the entity's key, which must not remain after a deletion, and its bucket, by which a
// split finds its shard.
func receiptKey(key, id string) Key {
	sum := sha256.Sum256([]byte(key))
	return Key{Family: familyReceipt, At: int64(BucketOf(key)), Name: base64.RawURLEncoding.EncodeToString(sum[:15]), Sub: id}
}

// The row of a receipt has no room for another field that earlier releases would skip. So the detail is in a second
// row, in the form of a receipt with the same expiry and digest. Earlier releases never read it, but move and delete it
// like the first. Its id is that of the receipt after detailPrefix, with which no other id begins.
const detailPrefix = "+"

// encode returns the value of the receipt's row. If there is a detail, it comes first, after a zero byte, until
// withDetails moves it to its own row.
func (r Receipt) encode() (b []byte) {
	if r.Detail != "" || r.Expires == 0 {
		b = append(binary.AppendUvarint([]byte{0}, uint64(len(r.Detail))), r.Detail...)
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Expires)), uint64(len(r.Digest)))
	return append(append(b, r.Digest...), r.Outcome...)
}

// withDetails gives the details in writes their rows.
func withDetails(writes []Row) []Row {
	for i, w := range writes {
		if w.Key.Family != familyReceipt || len(w.Value) == 0 || w.Value[0] != 0 {
			continue
		}
		in := Varints{Rest: w.Value[1:]}
		detail := in.Bytes()
		writes[i].Value = in.Rest
		if len(detail) == 0 {
			continue
		}
		r, _ := decodeReceipt(writes[i]) // encode has written it
		r.Outcome = detail
		w.Key.Sub, w.Value = detailPrefix+w.Key.Sub, r.encode()
		writes = append(writes, w)
	}
	return writes
}

func decodeReceipt(row Row) (Receipt, error) {
	in := Varints{Rest: row.Value}
	r := Receipt{ID: row.Key.Sub, Expires: int64(in.Next()), Digest: string(in.Bytes())}
	r.Outcome = in.Rest
	if in.Err != nil {
		return r, fmt.Errorf("the stored receipt is damaged: %w", in.Err)
	}
	return r, nil
}

// Receipt returns a committed receipt, even if it has expired. The detail of one that has been set aside has stayed
// under its original id.
func (e *Entry) Receipt(ctx context.Context, id string) (r Receipt, ok bool, err error) {
	rows, err := e.shard.Rows()
	if err != nil {
		return r, false, err
	}
	return readReceipt(ctx, rows.Get, e.key, id)
}

func readReceipt(ctx context.Context, get rowGetter, key, id string) (r Receipt, ok bool, err error) {
	r, ok, err = receiptRow(ctx, get, key, id)
	if !ok || r.Digest == "" {
		return r, ok, err
	}
	detail, ok, err := receiptRow(ctx, get, key, detailPrefix+strings.TrimPrefix(id, UndonePrefix))
	if ok && detail.Digest == r.Digest { // else an earlier release has used the id again
		r.Detail = string(detail.Outcome)
	}
	return r, err == nil, err
}

func receiptRow(ctx context.Context, get rowGetter, key, id string) (r Receipt, ok bool, err error) {
	row := Row{Key: receiptKey(key, id)}
	row.Value, ok, err = get(ctx, row.Key)
	if err == nil && ok {
		r, err = decodeReceipt(row)
	}
	return r, err == nil && ok, err
}

// Receipt is Entry.Receipt on any node.
func (s *Space) Receipt(ctx context.Context, key, id string) (r Receipt, ok bool, err error) {
	err = s.viewShardOf(ctx, key, func(tx *db.Tx, shard shardID) (err error) {
		get := func(_ context.Context, k Key) ([]byte, bool, error) {
			return tablesOf(s.d).shards.Lookup(tx, shard.key(k))
		}
		r, ok, err = readReceipt(ctx, get, key, id)
		return err
	})
	return r, ok && err == nil, err
}

// rowGetter is Rows.Get.
type rowGetter func(context.Context, Key) (value []byte, ok bool, _ error)
