// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A search is a page of a PageIndex that is filtered by key. No index has both orders, so it takes up to two steps,
// each of which is bounded:
//
//  1. Scan the index, and skip the keys that do not match. That suffices if they are common, or the index is small.
//  2. Otherwise list the keys that match. If they are few, sort them by the index values in their records.
//
// If neither fills the page, it ends where the scan has stopped. Both steps have the same order and the same cursors.

const (
	maxScannedRows  = 4096
	maxSortedKeys   = 1000
	maxProbedGroups = 32
)

func init() { banyan.RegisterCall[searchQuery]("") } // it may get fields

// indexSearch selects rows of an index whose first column is an ascending string, and whose keys are GROUP/NAME.
type indexSearch struct {
	Values     []string // of the first column, in the order in which they are listed
	Group      string   // "" for all
	NamePrefix string
}

// IndexSearch returns a value that PageIndex.Page takes in place of a prefix. The page may then be short or empty
// although it is not the last.
func (internals) IndexSearch(values []string, group, namePrefix string) indexSearch {
	return indexSearch{values, group, namePrefix}
}

func (s indexSearch) matches(key string) bool {
	group, name, _ := strings.Cut(key, "/")
	return (s.Group == "" || group == s.Group) && strings.HasPrefix(name, s.NamePrefix)
}

// searchQuery is a rowsQuery with a search.
type searchQuery struct {
	Page   rowsQuery
	Search indexSearch
}

func (m searchQuery) Call(s *remoteServer, self *banyan.Self) (rowsPage, error) {
	return answerFor(s, self, m.Page.Kind, func(ctx context.Context, l *localKind) (rowsPage, error) {
		if err := l.checkDeclared(m.Page.Index); err != nil {
			return rowsPage{}, err
		}
		return l.search(ctx, m.Page, m.Search)
	})
}

// readRows reads a page. search may be nil.
func readRows(ctx context.Context, r reader, q rowsQuery, search *indexSearch) (rowsPage, error) {
	if search == nil {
		return r.rows(ctx, q)
	}
	if l, ok := r.(*localKind); ok {
		return l.search(ctx, q, *search)
	}
	return ask(ctx, r.(clientKind).client, searchQuery{q, *search}, patience)
}

// searcher is the state of one search.
type searcher struct {
	indexSearch
	l     *localKind
	index string
	limit int
	// The search continues at from, which is in the first of ranges. Each range is a prefix of index values.
	ranges []string
	from   store.Position
}

func (l *localKind) search(ctx context.Context, m rowsQuery, search indexSearch) (rowsPage, error) {
	if err := checkLimit(m.Limit); err != nil {
		return rowsPage{}, err
	}
	m.Prefix = fmt.Appendf(nil, "%q", search) // binds the cursors to the search
	s := searcher{indexSearch: search, l: l, index: l.storedIndex(m.Index), limit: m.Limit}
	for _, value := range search.Values {
		_, encoded := encodeColumn(reflect.ValueOf(value))
		s.ranges = append(s.ranges, encoded)
	}
	if m.Cursor != "" {
		from, err := l.openCursor(ctx, m)
		if err != nil {
			return rowsPage{}, err
		}
		s.from = from
		s.ranges = s.ranges[max(s.rangeOf(from), 0):]
	}
	found, rest, err := s.find(ctx)
	if err != nil {
		return rowsPage{}, err
	}
	return l.loadRows(ctx, m, found, rest)
}

// rangeOf returns the number of the range that has p, or -1.
func (s searcher) rangeOf(p store.Position) int {
	return slices.IndexFunc(s.ranges, func(prefix string) bool { return strings.HasPrefix(p.Name, prefix) })
}

func (s searcher) compare(p, q store.Position) int {
	return cmp.Or(s.rangeOf(p)-s.rangeOf(q), strings.Compare(p.Name, q.Name), strings.Compare(p.Sub, q.Sub))
}

// find returns the matching rows in order, at least one more than the limit if there are that many. If it has given up
// before, rest is the first row that it has not checked.
func (s searcher) find(ctx context.Context) (found []store.Position, rest *store.Position, err error) {
	found, rest, err = s.scan(ctx)
	if err != nil || rest == nil {
		return found, nil, err
	}
	keys, complete, err := s.matchingKeys(ctx)
	if err != nil || !complete {
		return found, rest, err
	}
	found, err = s.sortKeys(ctx, keys)
	return found, nil, err
}

// cappedLister keeps the growing pages of listAll from reading more rows than its caller can still use.
type cappedLister struct {
	lister
	left func() int
}

func (c cappedLister) list(ctx context.Context, q store.Query) (store.Page, error) {
	q.Limit = min(q.Limit, c.left()+1)
	return c.lister.list(ctx, q)
}

func (s searcher) scan(ctx context.Context) (found []store.Position, rest *store.Position, _ error) {
	scanned := 0
	rows := cappedLister{s.l, func() int { return maxScannedRows - scanned }}
	visit := func(p store.Position) bool {
		scanned++
		if scanned > maxScannedRows {
			rest = &p
			return false
		}
		if s.matches(p.Sub) {
			found = append(found, p)
		}
		return len(found) <= s.limit
	}
	for _, prefix := range s.ranges {
		q := store.Query{Index: s.index, From: store.Position{Name: prefix}, To: prefixEnd([]byte(prefix)), Bounded: true}
		q.Limit = s.limit + 1
		if strings.HasPrefix(s.from.Name, prefix) {
			q.From = s.from
		}
		if err := listAll(ctx, rows, q, visit); err != nil || rest != nil || len(found) > s.limit {
			return found, rest, err
		}
	}
	return found, nil, nil
}

// matchingKeys returns the stored keys that match, and whether these are all.
func (s searcher) matchingKeys(ctx context.Context) (keys []string, complete bool, err error) {
	groups := []string{s.Group}
	if s.Group == "" {
		groups, complete, err = s.groups(ctx)
		if err != nil || !complete {
			return nil, false, err
		}
	}
	rows := cappedLister{s.l, func() int { return maxSortedKeys - len(keys) }}
	for _, group := range groups {
		err := listAll(ctx, rows, ops.KeysPage(group+"/"+s.NamePrefix, ""), func(p store.Position) bool {
			keys = append(keys, p.Name)
			return len(keys) <= maxSortedKeys
		})
		if err != nil || len(keys) > maxSortedKeys {
			return nil, false, err
		}
	}
	return keys, true, nil
}

// groups returns the groups of the stored keys, and whether these are all. It reads only the first key of each.
func (s searcher) groups(ctx context.Context) (groups []string, complete bool, _ error) {
	q := store.Query{Limit: 1}
	for len(groups) <= maxProbedGroups {
		page, err := s.l.list(ctx, q)
		if err != nil || len(page.Rows) == 0 {
			return groups, err == nil, err
		}
		group, _, _ := strings.Cut(page.Rows[0].Name, "/")
		groups = append(groups, group)
		q.From.Name = prefixEnd([]byte(group + "/"))
	}
	return nil, false, nil
}

// sortKeys returns the index rows of those keys that are still to be listed. It does not read the elements of maps.
func (s searcher) sortKeys(ctx context.Context, keys []string) (found []store.Position, _ error) {
	for batch := range slices.Chunk(keys, peekBatch) {
		list, err := s.l.space.PeekAll(ctx, batch, s.l.partOf, false)
		if err != nil {
			return nil, err
		}
		for _, stored := range list {
			if stored.Err != nil {
				return nil, fmt.Errorf("key %q: %w", stored.Key, stored.Err)
			}
			if stored.Record.Exists && !stored.Record.Evaluated([]string{s.index}) {
				return nil, fmt.Errorf("%w: a build without it has just stored a key", ErrIndexIncomplete)
			}
			for _, x := range stored.Record.Index {
				p := store.Position{Name: x.Value, Sub: stored.Key}
				if x.Index == s.index && x.Listed && s.rangeOf(p) >= 0 && s.compare(p, s.from) >= 0 {
					found = append(found, p)
				}
			}
		}
	}
	coldsort.Sort(found, s.compare)
	return found, nil
}
