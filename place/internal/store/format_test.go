// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/etf"
)

// The values in this file, and the file that it reads, describe databases that exist. Never change them to make a test
// pass: rows would no longer be found.

func TestStoredSlots(t *testing.T) {
	var got strings.Builder
	for _, key := range []string{"", "a", "user-17", "draft:7", "\x00\xff"} {
		fmt.Fprintf(&got, "key %q: bucket %d, shard %d of 7, hint %q\n", key, BucketOf(key), ShardOf(key, 7), hintKey("cart", key))
	}
	for _, kind := range []string{"cart", "order:draft"} {
		for _, s := range [][2]int{{0, 1}, {0, 7}, {6, 7}, {17, 64}, {4095, 4096}} {
			fmt.Fprintf(&got, "shard %d of %d: %v\n", s[0], s[1], entityShard(kind, s[0], s[1]))
		}
	}
	fmt.Fprintf(&got, "process: %v\n", processShard("tree/till/0"))
	all := sha256.New()
	for slot := range Buckets {
		all.Write(hooks.Partition(slot))
	}
	fmt.Fprintf(&got, "partition keys: %x, %x, ..., %x; SHA-256 %x\n",
		hooks.Partition(0), hooks.Partition(1), hooks.Partition(Buckets-1), all.Sum(nil))
	compareStored(t, got.String(), "slots.txt")
}

// TestStoredRows compares the slots, keys and values of all tables, as a backup has them, before and after the upgrade.
func TestStoredRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro() // when the clock of a bubble begins
		d := oldStore(t, openDB(t))
		putOld(t, d, "cart", "ann", 0x0102, record("state", at+60e6))
		putOld(t, d, "cart", "bob", 0x0102, record(""))
		putOld(t, d, "cart", "only read", 0x0102, Record{})
		putOld(t, d, "till", "", 3, record("money"))
		space := declare(t, d, Kind{Name: "cart", Shards: 2, Expire: time.Hour})
		h, single := hold(space, 0x0102), declareProcess(t, d, "till").Shard(0, 3)
		write := func() {
			put(t, h.of("ann"), "ann", changedAt(at, record("state", at+60e6)))
			put(t, h.of("bob"), "bob", changedAt(at, record("")))
			load(t, h.of("only read"), "only read")
			put(t, single, "", changedAt(at, record("money")))
		}
		got := "before the upgrade\n" + storedRows(t, d)
		migrate(t, space)
		row, _, err := tablesOf(d).kinds.Dirty(t.Context(), "cart")
		must(t, err)
		row.CopiedTo, row.CopiedAt = "cart:bob", at
		kind, kindErr := etf.Marshal(row)
		original, originalErr := etf.Marshal(dump(t, d, tablesOf(d).legacy)["cart:bob"])
		must(t, errors.Join(kindErr, originalErr))
		compareStored(t, fmt.Sprintf("%x\n%x\n", kind, original), "originals.txt")
		startLater(t, space, originalsLifetime)
		write() // replaces the times that the migration took from the clock
		for _, s := range h {
			_, err := s.IndexExpiry(t.Context(), func(keys []string) { t.Errorf("keys without a due row: %q", keys) })
			must(t, err)
		}
		compareStored(t, got+"after the migration\n"+storedRows(t, d), "rows.txt")
	})
}

func compareStored(t *testing.T, got, name string) {
	t.Helper()
	want, err := os.ReadFile("../../testdata/stored/" + name)
	if err != nil || got != strings.ReplaceAll(string(want), "\r\n", "\n") {
		t.Errorf("the stored form differs from %s (%v). It is now:\n%s", name, err, got)
	}
}

// storedRows prints the frames of a backup. docs/internals/formats.md describes them.
func storedRows(t *testing.T, d *DB) string {
	var backup bytes.Buffer
	must(t, d.db.Backup(t.Context(), &backup))
	_, err := backup.ReadString('\n')
	must(t, err)
	field := func(b *bytes.Buffer) []byte { return b.Next(int(binary.BigEndian.Uint32(b.Next(4)))) }
	var out strings.Builder
	partitioned := false
	for backup.Len() > 0 {
		kind, data := backup.Next(1)[0], bytes.NewBuffer(field(&backup))
		backup.Next(4) // checksum
		if kind == 'T' {
			name, _, _ := strings.Cut(data.String(), "\x00")
			partitioned = name == "banyan_place" || name == "banyan_place_shards"
			fmt.Fprintf(&out, "table %s\n", name)
		}
		for kind == 'R' && data.Len() > 0 {
			if slot := binary.BigEndian.Uint16(data.Next(2)); partitioned { // else it follows the table's number
				fmt.Fprintf(&out, "  slot  %d\n", slot)
			}
			fmt.Fprintf(&out, "  key   %+q\n  value %s\n", field(data), hex.EncodeToString(field(data)))
		}
	}
	return out.String()
}

// TestStoredAttempts reads the row of a key whose reminders were running when nodes died.
func TestStoredAttempts(t *testing.T) {
	want := Item{ID: "cart:ann 2 b", Run: "7", Deaths: 1, OtherDeaths: map[string]int{"cart:ann 1 a": 2}}
	row := Queued{Item: want, Row: AttemptRow("ann")}.write()
	compareStored(t, hex.EncodeToString(row.Value)+"\n", "attempt.txt")
	got, err := decodeItem(row)
	must(t, err)
	if got.ID != want.ID || got.Run != want.Run || got.Deaths != 1 || !maps.Equal(got.OtherDeaths, want.OtherDeaths) {
		t.Errorf("got %+v, want %+v", got.Item, want)
	}
}

// TestStoredPostAttempt reads the row of a suspect post that its receiver is handling.
func TestStoredPostAttempt(t *testing.T) {
	want := Item{ID: "post", Run: "7", Deaths: 1}
	row := Queued{Item: want, Row: PostAttemptRow("ann", "digest")}.write()
	compareStored(t, fmt.Sprintf("%+v\n%x\n", row.Key, row.Value), "post-attempt.txt")
	got, err := decodeItem(row)
	must(t, err)
	if got.ID != want.ID || got.Run != want.Run || got.Deaths != want.Deaths {
		t.Errorf("got %+v, want %+v", got.Item, want)
	}
}

// TestStoredHistories reads the counts of package retry from the rows of a job and of an entity with a reminder.
func TestStoredHistories(t *testing.T) {
	job := Item{ID: "row", Cause: "job", Attempts: 1, FirstFailed: 2, BlockedSince: 3, Deaths: 4, Trail: []byte{5}}
	reminder := Retry{Reminder: []byte("digest"), Failures: 1, First: 2, BlockedSince: 3, Crashes: 4, Run: "5"}
	jobRow := job.Dead().write()
	rows, err := Record{Exists: true, Retries: []Retry{reminder}}.writes("ann", 0, nil)
	must(t, err)
	compareStored(t, fmt.Sprintf("%x\n%x\n", jobRow.Value, rows[0].Value), "histories.txt")
	item, err := decodeItem(jobRow)
	must(t, err)
	record, _, err := decodeRecord(rows[0].Value)
	must(t, err)
	if item.History() != job.History() || !bytes.Equal(item.Trail, job.Trail) || !reflect.DeepEqual(record.Retries, []Retry{reminder}) {
		t.Errorf("got %+v and %+v", item, record.Retries)
	}
}

func TestStoredErrorLeaves(t *testing.T) {
	job := Item{ID: "row", ErrorLeaves: []byte("t\x08no funds")}
	row := job.Dead().write()
	compareStored(t, fmt.Sprintf("%x\n", row.Value), "error-leaves.txt")
	item, err := decodeItem(row)
	must(t, err)
	if !bytes.Equal(item.ErrorLeaves, job.ErrorLeaves) {
		t.Errorf("got %+v", item)
	}
}

func TestStoredMarksAndEntryIDs(t *testing.T) {
	shard := entityShard("cart", 0, 2)
	post := Item{ID: "P", From: "cart:ann", To: "banyan_workflow", Key: "order/1", Label: LabelOf("approval")}
	entry := LogEntry{Log: "history", Key: "ann", Seq: NewSeq(1, 2), At: 3, Data: []byte("data"), ID: "E"}
	var got strings.Builder
	for _, row := range entry.appendWrites(post.Ready(NewSeq(1, 1)).appendWrites(nil, shard)) {
		k := shard.key(row.Key)
		fmt.Fprintf(&got, "%q %d %q %d %q %q\n  %x\n", k.Space, k.Slot, k.Family, k.At, k.Name, k.Sub, row.Value)
	}
	compareStored(t, got.String(), "marks-and-ids.txt")
}
