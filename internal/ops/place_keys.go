// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"

	"github.com/banyan-go/banyan"
)

func init() { banyan.RegisterCall[ListQuery]("%place.pageQuery") }

// KeysQuery selects up to Limit stored keys that begin with Prefix and are greater than After.
type KeysQuery struct {
	Kind, Prefix, After string
	Limit               int
}

// Keys returns keys in order. The error may be ErrNotReadable.
func (p Place) Keys(ctx context.Context, q KeysQuery) (keys []string, _ error) {
	next := KeysPage(q.Prefix, q.After)
	for more := true; more && len(keys) < q.Limit; {
		next.Limit = min(q.Limit-len(keys), MaxPage)
		page, err := p.Page(ctx, q.Kind, next)
		if err != nil {
			return nil, notReadable(err)
		}
		for _, row := range page.Rows {
			keys = append(keys, row.Name)
		}
		next.From, more = page.Next, page.More
	}
	return keys[:min(len(keys), q.Limit)], nil
}

// KeysPage returns the query for the keys that begin with prefix and are greater than after.
func KeysPage(prefix, after string) PageQuery {
	q := PageQuery{From: Position{Name: prefix}, To: prefix + "\xff", Bounded: true} // no key has that byte
	if after != "" {
		q.From.Name = max(prefix, after+"\x00")
	}
	return q
}

// Position is a row of a listing. In that of the keys Name is the key. In an index Name is the value, and Sub the key.
type Position struct{ Name, Sub string }

// PageQuery asks for a page of keys or of an index. It travels as a map, so it may gain fields.
type PageQuery struct {
	Index string // "": the keys
	From  Position
	// To is the first Name that is not wanted, if Bounded.
	To      string
	Bounded bool
	Limit   int // a page may be shorter
}

// Page is the answer to a PageQuery.
type Page struct {
	Rows []Position
	// More says that the listing continues at Next.
	More bool
	Next Position
	// Incomplete is in how many of the Shards the index is not complete. If there are any, the page has no rows.
	Incomplete, Shards int
}

// MaxPage limits the rows of a Page.
const MaxPage = 8192

// Page returns a page of the keys or of an index of a kind.
func (p Place) Page(ctx context.Context, kind string, q PageQuery) (Page, error) {
	return askPlace[Page](ctx, p, ListQuery{kind, q})
}

// ListQuery is the request of Place.Page. Clients of package place send it too.
type ListQuery struct {
	Kind  string
	Query PageQuery
}

// Call implements banyan.Query.
func (q ListQuery) Call(b PlaceBackend, self *banyan.Self) (Page, error) {
	return b.Page(self, q.Kind, q.Query)
}
