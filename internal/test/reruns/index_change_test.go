// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// shelfBuild is a build whose indexes list the shelves for which a function returns true.
type shelfBuild struct {
	kind  *place.Kind[*shelf]
	index *place.KeyIndex[int]
	pages *place.PageIndex[*shelf]
}

func newShelfBuild(of func(*shelf) (int, bool), listed func(*shelf) bool) shelfBuild {
	b := shelfBuild{index: place.Index("low", of)}
	b.pages = place.IndexBy("pages", place.Where(listed), place.Asc(func(s *shelf) int { return s.Items }))
	b.kind = kindOf[shelf]("shelf", b.index, b.pages)
	return b
}

// expect checks both indexes. If orIncomplete is set, they may fail instead.
func (b shelfBuild) expect(t *testing.T, c *servicetest.Cluster, node int, want string, orIncomplete bool) {
	t.Helper()
	check := func(keys []string, err error) {
		t.Helper()
		if orIncomplete && errors.Is(err, place.ErrIndexIncomplete) {
			return
		}
		if got := strings.Join(keys, " "); got != want || err != nil {
			t.Errorf("node %d lists %q, %v; want %q", node, got, err, want)
		}
	}
	var hits, paged []string
	var failed error
	for hit, err := range b.index.From(c.On(node), 0) {
		hits = append(hits, hit.Key)
		failed = err
	}
	check(hits, failed)
	rows, _, err := b.pages.Page(c.On(node), "", 10)
	for _, row := range rows {
		paged = append(paged, row.Key)
	}
	check(paged, err)
}

func TestChangedIndexIsRebuilt(t *testing.T) {
	var evaluated atomic.Int64
	below := func(s *shelf, n int) (int, bool) {
		evaluated.Add(1)
		return s.Items, s.Items < n
	}
	old := newShelfBuild(func(s *shelf) (int, bool) { return below(s, 3) }, func(s *shelf) bool { return s.Items < 3 })
	next := newShelfBuild(func(s *shelf) (int, bool) { return below(s, 5) }, func(s *shelf) bool { return s.Items < 5 })
	equal := newShelfBuild(func(s *shelf) (int, bool) { return below(s, 5) }, func(s *shelf) bool { return s.Items <= 4 })
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for i := 1; i <= 8; i++ {
			expectStock(t, c.On(0), old.kind.Of(fmt.Sprint(i)), i, i)
		}
		old.expect(t, c, 0, "1 2", false)

		must(t, c.Update(0, next.kind))
		next.expect(t, c, 0, "1 2 3 4", true)
		must(t, c.Update(1, next.kind))
		c.Pass(time.Minute)
		next.expect(t, c, 1, "1 2 3 4", true)
		old.expect(t, c, 2, "1 2", true)
		before := evaluated.Load()
		c.Pass(2 * time.Minute)
		if n := evaluated.Load() - before; n > 0 {
			t.Errorf("two builds keep rebuilding: %d more evaluations", n)
		}
		must(t, c.Update(2, next.kind))
		c.Pass(10 * time.Second)
		next.expect(t, c, 0, "1 2 3 4", false)

		must(t, c.Update(0, equal.kind)) // it needs no rebuild, and shares the index with the other nodes
		equal.expect(t, c, 0, "1 2 3 4", false)
		next.expect(t, c, 1, "1 2 3 4", false)

		for node := range 3 {
			must(t, c.Update(node, old.kind))
			old.expect(t, c, node, "1 2", true)
		}
		c.Pass(10 * time.Second)
		old.expect(t, c, 0, "1 2", false)
	}, old.kind)
}
