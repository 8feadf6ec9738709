// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db"
)

func sentRows(t *testing.T, d *DB) (rows []db.Row[rowKey, []byte]) {
	t.Helper()
	must(t, eachRow(t.Context(), d.db, tablesOf(d).shards, func(k rowKey, value []byte) error {
		if k.Space == spaceSent || k.Space == spaceSentTTL {
			rows = append(rows, db.Row[rowKey, []byte]{Key: k, Value: value})
		}
		return nil
	}))
	return rows
}

func TestSweepSentKeepsWhatHasNotExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		declare(t, d, Kind{Name: "k", Shards: 1})
		put := func(bucket int, id string, ttl time.Duration) Sent {
			s := Sent{Bucket: bucket, ID: id, Expires: d.now() + ttl.Microseconds(), Digest: "digest", Detail: "detail"}
			must(t, d.update(t.Context(), func(tx *db.Tx) error {
				earlier, _, err := d.FindSent(tx, s)
				if err != nil {
					return err
				}
				return d.PutSent(tx, s.Replacing(earlier))
			}))
			return s
		}
		expect := func(s Sent, want bool) {
			t.Helper()
			must(t, d.view(t.Context(), func(tx *db.Tx) error {
				got, ok, err := d.FindSent(tx, Sent{Bucket: s.Bucket, ID: s.ID})
				if ok != want || ok && got != s {
					t.Errorf("got %+v, %v; want %+v, %v", got, ok, s, want)
				}
				return err
			}))
		}
		for i := range sweepPage + 2 {
			put(0, strconv.Itoa(i), time.Second)
		}
		expired := put(1, "expired", time.Second)
		put(1, "renewed", time.Second)
		renewed := put(1, "renewed", time.Hour)
		put(1, "renewed", time.Second) // a retry may have a shorter retention
		put(Buckets-1, "last", time.Second)
		expect(expired, true)

		<-time.After(2 * time.Second)
		expect(expired, false)
		must(t, d.SweepSent(t.Context()))
		expect(renewed, true)
		if rows := sentRows(t, d); len(rows) != 2 {
			t.Errorf("got the rows %v, want one and its hint", rows)
		}
	})
}

func TestSentFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		declare(t, d, Kind{Name: "k", Shards: 1})
		s := Sent{Bucket: 7, ID: "id", Expires: 946684800000000, Digest: "digest", Detail: "detail"}
		must(t, d.update(t.Context(), func(tx *db.Tx) error { return d.PutSent(tx, s) }))
		var text string
		for _, row := range sentRows(t, d) {
			key, err := hooks.EncodeKey(row.Key)
			must(t, err)
			text += fmt.Sprintf("%+q\n  %+q\n", key, row.Value)
		}
		compareStored(t, text, "sent.txt")
	})
}
