// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

// shelf has one placed process, and the shards of a kind.
type shelf struct {
	opsfake.Place
	at    banyan.Atom
	moved *banyan.Atom
}

func (s *shelf) Placements() []ops.Placement {
	list := []ops.Placement{{Name: "till", Node: s.at}}
	for i := range 256 {
		list = append(list, ops.Placement{Name: fmt.Sprint("carts/shard/", i+1), Node: s.at})
	}
	return list
}

func (s *shelf) Command(*banyan.Self, ops.PlaceCommand, string) (ops.Explanation, error) {
	nodes := []ops.Candidate{{Node: s.at, Here: true, Fits: true}, {Node: "b@host", Fits: true}, {Node: "c@host", Why: "it has no till"}}
	return ops.Explanation{Nodes: nodes}, nil
}

func (s *shelf) Move(_ *banyan.Self, what string, to banyan.Atom) (bool, error) {
	*s.moved = banyan.Atom(what) + " to " + to
	return true, nil
}

// prices is a database with one table, which needs all its nodes.
type prices struct{ *opsfake.Database }

func (prices) BrowseRows(_ *banyan.Self, q ops.RowQuery) (ops.RowPage, error) {
	if q.Table != "prices" {
		return ops.RowPage{}, errors.New("no such table")
	}
	return ops.RowPage{Rows: []ops.Row{{Key: `"tea0"`, Value: `"` + nasty + `"`}}, Next: []byte("tea & more")}, nil
}

func (prices) RestartObstacles(*banyan.Self, banyan.Atom) ([]string, error) {
	return []string{"1 of 1 groups of the database would have no quorum"}, nil
}

// What buttons do is said before, and done only by who may.
func TestConfirmed(t *testing.T) {
	n, _ := node(t)
	moved := banyan.Atom("")
	here1, users := n.Name(), []User{{"Ines", "inspector's secret 1", Inspector}, {"Olga", "operator's secret 1", Operator}}
	opsfake.Serve(t, n, ops.PlaceFeature, &shelf{at: here1, moved: &moved})
	opsfake.Serve(t, n, ops.DatabaseFeature, &prices{opsfake.DatabaseOf()})
	h := New(n, Options{Users: users})
	as := func(u User) []string { return []string{"Authorization", "Bearer " + u.Secret} }
	get := func(u User, path string, code int, has ...string) {
		t.Helper()
		w := request(h, "GET", path, there, nil, as(u)...)
		for _, s := range has {
			if w.Code != code || !strings.Contains(w.Body.String(), s) {
				t.Errorf("%s gets %d from %s, want %d with %q:\n%s", u.Name, w.Code, path, code, s, w.Body)
				return
			}
		}
	}
	ines, olga := users[0], users[1]
	get(ines, "/groups", 200, "till", "carts/shard", "256 on")
	get(ines, "/act?do=move&placed=till", 403, "requires the role operator")
	get(olga, "/groups", 200, "do=move&amp;placed=till")
	get(olga, "/act?do=move&placed=till", 200, `value="b@host" required>`, "it has no till", `value="c@host" required disabled>`)
	get(olga, "/act?do=drain&node="+url.QueryEscape(string(here1)), 200, "No other node is in service", "257 placed processes run there", "Do not stop it afterwards: 1 of 1")
	get(olga, "/act?do=undrain&node="+url.QueryEscape(string(here1)), 200, "Return to service")
	get(olga, "/act?do=burn", 404, "Invalid action")
	get(ines, "/rows?table=prices", 200, "tea0", "at=dGVhICYgbW9yZQ", "Next page")
	get(ines, "/rows?table=none", 502, "no such table")
	if w := request(h, "GET", "/rows?table=prices", there, nil, as(ines)...); strings.Contains(w.Body.String(), "<script>alert") {
		t.Error("rows are more than text")
	}
	post := func(u User, code int, form url.Values) {
		t.Helper()
		if w := request(h, "POST", "/act", there, form, as(u)...); w.Code != code {
			t.Errorf("%s gets %d for %v, want %d: %s", u.Name, w.Code, form, code, w.Body)
		}
	}
	post(ines, 403, url.Values{"do": {"move"}, "placed": {"till"}, "node": {"b@host"}})
	post(olga, 400, url.Values{"do": {"move"}, "placed": {"till"}})
	if moved != "" {
		t.Errorf("%s was moved", moved)
	}
	post(olga, 303, url.Values{"do": {"move"}, "placed": {"till"}, "node": {"b@host"}})
	if moved != "till to b@host" {
		t.Errorf("%q was moved", moved)
	}
	post(olga, http.StatusConflict, url.Values{"do": {"drain"}, "node": {string(here1)}}) // it is in no cluster
}
