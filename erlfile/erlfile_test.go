// SPDX-License-Identifier: Apache-2.0

package erlfile_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/erlfile"
)

// The files are those of testdata/write.escript.
var releases = []string{"testdata/otp25/", "testdata/otp29/"}

func TestETSFiles(t *testing.T) {
	type details struct {
		Cents int
		Tags  []string
	}
	for _, dir := range releases {
		got := map[string]details{}
		n, err := erlfile.Import(dir+"checked.tab", "stock", func(r erlfile.Row) error {
			var name string
			var d details
			err := r.Scan(nil, &name, nil, &d)
			got[name] = d
			if r.Table.KeyPos != 2 || r.Table.Type != "ordered_set" {
				t.Errorf("%+v", r.Table)
			}
			return err
		})
		if err != nil || n != 3 || got["tea"].Cents != 350 || got["grüße"].Cents != 1 || len(got["large"].Tags[0]) != 66000 {
			t.Errorf("%s: %d rows: %v", dir, n, err)
		}
		if n, err := erlfile.Import(dir+"plain.tab", "tags", func(erlfile.Row) error { return nil }); n != 2 || err != nil {
			t.Errorf("%s: %d rows of a bag: %v", dir, n, err)
		}
	}
}

func TestMnesiaBackups(t *testing.T) {
	for _, dir := range releases {
		n, err := erlfile.Import(dir+"mnesia.backup", "users", func(r erlfile.Row) error {
			var id int
			var record, name string
			var joined time.Time
			err := r.Scan(nil, &id, &name, &joined)
			record = string(r.Table.Record)
			if record != "user" || r.Tuple[0] != r.Table.Record || name != "ann" || joined.Second() != id ||
				!slices.Contains(r.Table.Attributes, "joined") {
				t.Errorf("%v of %+v", r.Tuple, r.Table)
			}
			return err
		})
		if n != 49 || err != nil {
			t.Errorf("%s: %d rows: %v", dir, n, err)
		}
		if n, err := erlfile.Import(dir+"mnesia.backup", "empty", nil); n != 0 || err != nil {
			t.Errorf("%s: an empty table: %d, %v", dir, n, err)
		}
		if n, err := erlfile.Import(dir+"fragments.backup", "split", func(erlfile.Row) error { return nil }); n != 20 || err != nil {
			t.Errorf("%s: a table of four fragments: %d rows: %v", dir, n, err)
		}
		if _, err := erlfile.Import(dir+"mnesia.backup", "user", nil); err == nil || !strings.Contains(err.Error(), `only ["empty" "users"]`) {
			t.Errorf("%s: a wrong name: %v", dir, err)
		}
	}
}

func TestDamagedFileStoresNothing(t *testing.T) {
	check := func(what string, data []byte) {
		t.Helper()
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := erlfile.Import(path, "stock", nil); !errors.Is(err, erlfile.ErrFormat) { // nil would panic
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, name := range []string{"plain.tab", "checked.tab"} {
		whole, err := os.ReadFile(releases[1] + name)
		if err != nil {
			t.Fatal(err)
		}
		for size := 0; size < len(whole); size++ {
			if size < 600 || size > len(whole)-200 {
				check("truncated "+name, whole[:size])
			}
		}
		if name == "checked.tab" {
			check("a changed value", bytes.Replace(whole, []byte("green"), []byte("GREEN"), 1))
		}
	}
}

func FuzzRows(f *testing.F) {
	for _, name := range []string{"plain.tab", "mnesia.backup"} {
		data, err := os.ReadFile(releases[1] + name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for row, err := range erlfile.Rows(bytes.NewReader(data)) {
			if err != nil && !errors.Is(err, erlfile.ErrFormat) || err == nil && len(row.Tuple) < row.Table.KeyPos {
				t.Errorf("%v, %v", row, err)
			}
		}
	})
}

// The files are those of testdata/live.escript. The counts are what ets:file2tab reads from them.
func TestDumpsOfLiveTables(t *testing.T) {
	for name, want := range map[string]int{"inserts.tab": 335, "deletes-counted.tab": 256, "deletes-md5.tab": 200} {
		if n, err := erlfile.Import(releases[0]+name, "live", func(erlfile.Row) error { return nil }); n != want || err != nil {
			t.Errorf("%s: %d of %d rows: %v", name, n, want, err)
		}
	}
	const uncounted = "deletes.tab" // it looks like a truncated file
	if _, err := erlfile.Import(releases[0]+uncounted, "live", nil); !errors.Is(err, erlfile.ErrFewerRows) {
		t.Errorf("%s: %v", uncounted, err)
	}
	data, err := os.ReadFile(releases[0] + uncounted)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, err := range erlfile.Rows(bytes.NewReader(data)) {
		if err == nil {
			n++
		} else if !errors.Is(err, erlfile.ErrFewerRows) {
			t.Error(err)
		}
	}
	if n != 268 {
		t.Errorf("%s: Rows yields %d rows", uncounted, n)
	}
}
