// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
)

const browsedRows = 350

var rowKey = regexp.MustCompile(`<tr><th scope="row"><code>([^<]*)`)

// walk follows the links of one relation from a page, and returns the keys of each page and the last address.
func (s site) walk(path, rel string) (pages [][]string, last string) {
	s.t.Helper()
	base, _, _ := strings.Cut(path, "?")
	for {
		body := s.get(observer.Inspector, path, 200)
		var keys []string
		for _, m := range rowKey.FindAllStringSubmatch(body, -1) {
			keys = append(keys, html.UnescapeString(m[1]))
		}
		pages = append(pages, keys)
		next := links(body, `rel="`+rel+`"`)
		if len(next) == 0 || len(pages) > browsedRows {
			return pages, path
		}
		path = base + next[0]
	}
}

// expectRows walks to the last page and back.
func (s site) expectRows(path string, want int) {
	s.t.Helper()
	pages, last := s.walk(path, "next")
	forward := slices.Concat(pages...)
	if distinct := slices.Compact(slices.Sorted(slices.Values(forward))); len(forward) != want || len(distinct) != want {
		s.t.Errorf("%s has %d rows, %d of them distinct, want %d", path, len(forward), len(distinct), want)
	}
	pages, _ = s.walk(last, "prev")
	slices.Reverse(pages)
	if backward := slices.Concat(pages...); !slices.Equal(forward, backward) {
		s.t.Errorf("%s has other rows on the way back: %q", path, backward)
	}
}

func browsedValue(i int) string {
	if i%3 == 0 {
		return "<b>Fizz & Co</b>"
	}
	return strings.Repeat("long ", 200) + fmt.Sprint("end", i)
}

func TestRowsHavePagesAndASearch(t *testing.T) {
	withSite(t, func(s site) {
		ctx, node := s.On(1), s.Service(1)
		byLength := db.Index("length", func(_ int, v string) (int, bool) { return len(v), true })
		stored, err := db.NewTable[int, string](ctx, node.DB, "stored", byLength)
		harness.Check(t, err)
		hashed, err := ets.NewSet[int, string](node.Node, "hashed")
		harness.Check(t, err)
		ordered, err := ets.NewOrderedSet[int, string](node.Node, "ordered")
		harness.Check(t, err)
		harness.Check(t, node.DB.Update(ctx, func(tx *db.Tx) error {
			for i := range browsedRows {
				harness.Check(t, stored.Put(tx, i, browsedValue(i)))
			}
			return nil
		}))
		for i := range browsedRows {
			harness.Check(t, hashed.Insert(i, browsedValue(i)))
			harness.Check(t, ordered.Insert(i, browsedValue(i)))
		}
		s.get(observer.Inspector, "/database", 200, "index <code>length</code> on int")
		for _, path := range []string{"/rows?table=stored", "/table?node=n1@sim&name=ordered", "/table?node=n1@sim&name=hashed"} {
			s.expectRows(path, browsedRows)
			s.expectRows(path+"&q=+%3Cb%3Efizz+%26+", 117)
			s.get(observer.Inspector, path+"&q=end349", 200, "end349")
			s.get(observer.Inspector, path+"&q=buzz", 200, "No row matches.")
			s.get(observer.Inspector, path+"&at=%ff", 200, "Next page")
			if !strings.HasSuffix(path, "hashed") {
				s.get(observer.Inspector, path+"&from=+349", 200, "end349")
				s.get(observer.Inspector, path+"&from=x", 200, "Invalid key", `name="from" value="x"`)
			}
		}
	})
}

func TestSearchOfALargeTableSaysWhereItStopped(t *testing.T) {
	withSite(t, func(s site) {
		large, err := ets.NewOrderedSet[int, bool](s.Service(0).Node, "large")
		harness.Check(t, err)
		for i := range 200_010 {
			harness.Check(t, large.Insert(i, i == 200_005))
		}
		body := s.get(observer.Inspector, "/table?node=n0@sim&name=large&q=true", 200, "More rows may match on the next page")
		s.get(observer.Inspector, "/table"+links(body, `rel="next"`)[0], 200, "<code>200005</code>")
	})
}

func TestRowSearchFindsTextAsItWasStored(t *testing.T) {
	withSite(t, func(s site) {
		notes, err := ets.NewOrderedSet[int, string](s.Service(0).Node, "notes")
		harness.Check(t, err)
		for i, text := range []string{`C:\dir`, "ΟΔΟΣ", strings.Repeat("x", 20_000) + "needle", strings.Repeat("y", 100_000)} {
			harness.Check(t, notes.Insert(i, text))
		}
		for i, search := range []string{`c:\dir`, "οδος", "needle"} {
			s.get(observer.Inspector, "/table?node=n0@sim&name=notes&q="+url.QueryEscape(search), 200,
				fmt.Sprintf("<code>%d</code>", i), "Only the first 64 KiB of 1 row")
		}
		s.get(observer.Inspector, "/rows?table=none", 404, "Table not found")
	})
}

func TestNextPageSkipsNothingAfterDeletions(t *testing.T) {
	withSite(t, func(s site) {
		queue, err := ets.NewOrderedSet[int, bool](s.Service(0).Node, "queue")
		harness.Check(t, err)
		for i := range 300 {
			harness.Check(t, queue.Insert(i, true))
		}
		next := links(s.get(observer.Inspector, "/table?node=n0@sim&name=queue", 200), `rel="next"`)[0]
		for i := range 50 {
			_, err := queue.Delete(i)
			harness.Check(t, err)
		}
		s.get(observer.Inspector, "/table"+next, 200, "<code>100</code>", "<code>199</code>")
	})
}
