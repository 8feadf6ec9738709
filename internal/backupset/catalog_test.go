// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/backup"
)

// The sample has a backup for each hour from 05:00: of 0123abcd by an older build and by this one, of its successor
// 89abcdef, and of fedcba98, which is a test copy of that.
func TestStoredLineage(t *testing.T) {
	dir := t.TempDir()
	expect := func(err error, s Source, want string) {
		t.Helper()
		s.Location = dir
		if got := contents(t.Context(), s); err != nil || !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want %q: %v", s, got, want, err)
		}
	}
	expect(os.CopyFS(dir, os.DirFS("testdata/lineage")), Source{}, "database 89abcdef (parent 0123abcd) ends with shop-20270131T07")
	expect(nil, Source{Before: sampleTime.Add(-time.Hour)}, "of=unlabeled")
	expect(nil, Source{Before: sampleTime.Add(-time.Hour), Database: "0123abcd"}, "of=unlabeled")
	expect(nil, Source{Before: sampleTime}, "of=original")
	expect(nil, Source{Before: sampleTime.Add(time.Hour)}, "of=successor")
	expect(nil, Source{Database: "fedcba98"}, "of=drill")
	const retirement = "shop-20270131T060000.000Z-0123abcd-89abcdef.retired"
	expect(os.Remove(filepath.Join(dir, retirement)), Source{Before: sampleTime.Add(time.Hour)}, "different databases")
}

func catalogOf(names ...string) *Catalog {
	var objects []backup.Object
	for _, name := range names {
		objects = append(objects, backup.Object{Name: name})
	}
	return NewCatalog(objects, "shop", "")
}

func TestCopyThatOutlastsItsParentsHistoryIsNotChosen(t *testing.T) {
	c := catalogOf("shop-20270131T060000.000Z-fedcba98-0123abcd.label", "shop-20270131T060000.000Z-fedcba9800000000.backup.zst",
		"shop-20270131T060000.000Z-fedcba98-0123abcd.retired", "shop-20270228T060000.000Z-0123abcd00000000.backup.zst")
	if d, err := c.choose(sampleTime.Add(time.Hour)); err == nil {
		t.Errorf("got %v, want an error", d)
	}
}

func TestFileWithTwoLabelsBelongsToNeither(t *testing.T) {
	c := catalogOf("shop-20270131T060000Z-0123abcd.label", "shop-20270131T060000Z-89abcdef.label", "shop-20270131T060000Z.backup")
	if len(c.Databases) != 1 || c.Databases[0].Name != Unknown {
		t.Errorf("got %v", c.Databases)
	}
}

func TestOtherNamesAreNoMarkers(t *testing.T) {
	c := catalogOf("shop-20270131T060000Z-0123abcd.label.1.new", "shop-20271331T060000Z-0123abcd.label", "shop-eu-20270131T060000Z-0123abcd.label",
		"shop-20270131T060000.000Z-0123abcd.retired", "shop-20270131T060000Z-0123abcd-89abcdef.retired", "shop.label")
	if len(c.Labels)+len(c.Retirements) > 0 {
		t.Errorf("got %v and %v", c.Labels, c.Retirements)
	}
}

func TestRetiredSuccessorPassesOn(t *testing.T) {
	c := &Catalog{Retirements: []Retirement{{Database: "copy", Successor: "first"}, {Database: "first", Successor: "second"},
		{Database: "second", Successor: "first"}}}
	if got := c.Successors("copy"); !slices.Equal(got, []string{"first", "second"}) {
		t.Errorf("got %v", got)
	}
}
