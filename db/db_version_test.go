// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/placement"
)

// TestVersionRises: what all nodes can read is written after a day; a
// node that goes back to an older build stops the clock.
func TestVersionRises(t *testing.T) {
	begin := time.Unix(1e9, 0)
	day := begin.Add(upgradeAfter)
	waits := versionRow{Next: 1, Since: begin.Unix()}
	for _, x := range []struct {
		what  string
		now   versionRow
		reads []int
		at    time.Time
		want  versionRow
	}{
		{"nobody has said anything", versionRow{}, nil, begin, versionRow{}},
		{"one node cannot", versionRow{}, []int{1, 0, 1}, begin, versionRow{}},
		{"all can", versionRow{}, []int{1, 1, 1}, begin, waits},
		{"for less than a day", waits, []int{1, 1, 1}, day.Add(-time.Second), waits},
		{"for a day", waits, []int{1, 1, 2}, day, versionRow{Now: 1}},
		{"one has gone back", waits, []int{1, 0, 1}, day, versionRow{}},
		{"it never falls", versionRow{Now: 1}, []int{0}, day, versionRow{Now: 1}},
	} {
		if got := x.now.after(x.reads, x.at); got != x.want {
			t.Errorf("%s: %+v, want %+v", x.what, got, x.want)
		}
	}
}

// TestWhoSaysNothing: a process that came after the one that said what it reads is of an older build.
func TestWhoSaysNothing(t *testing.T) {
	rows := []nodeRow{{number: 1, ram: 5, name: "new"}, {number: 2, ram: 6, name: "went-back"}, {number: 3, ram: 7, name: "never-said"},
		{number: 4, ram: 8, state: placement.Gone}, {number: 5, name: "joins"}}
	reads, old := readsOf(rows, map[uint64]buildRow{1: {5, 1}, 2: {5, 1}, 4: {8, 1}}, 1)
	if len(reads) != 3 || reads[0] != 1 || len(old) != 2 || old[0] != "went-back" || old[1] != "never-said" {
		t.Errorf("%v, old ones are %v", reads, old)
	}
}

// TestFolderOfANewerBuild: a folder says when something is in it that older builds cannot read, and a build refuses
// what it does not know.
func TestFolderOfANewerBuild(t *testing.T) {
	fs := vfs.NewMem()
	d := openOn(t, fs)
	if v := databaseOf(d).version(); v != newestVersion || int(databaseOf(d).format.Load()) != v {
		t.Errorf("a new database has version %d, and its folder %d", v, databaseOf(d).format.Load())
	}
	if err := d.Upgrade(t.Context()); err != nil {
		t.Error(err)
	}
	d.Close()
	openOn(t, fs).Close()
	if err := writeFormat(fs, "db", "99"); err != nil {
		t.Fatal(err)
	}
	if _, err := open(fs, "db"); !errors.Is(err, ErrFormat) {
		t.Errorf("a folder of a later format opens: %v", err)
	}
}
