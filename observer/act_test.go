// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
)

// shelf is a database with one table, and one placed process.
type shelf struct {
	introspect.Storage
	at    banyan.Atom
	moved *banyan.Atom
}

func (s shelf) Placements(context.Context, banyan.Atom) ([]introspect.Placement, error) {
	list := []introspect.Placement{{Name: "till", Node: s.at}}
	for i := range 256 {
		list = append(list, introspect.Placement{Name: fmt.Sprint("carts/shard/", i+1), Node: s.at})
	}
	return list, nil
}

func (s shelf) Candidates(context.Context, banyan.Atom, string) ([]introspect.Candidate, error) {
	return []introspect.Candidate{{Node: s.at, Here: true, Fits: true}, {Node: "b@host", Fits: true}, {Node: "c@host", Why: "it has no till"}}, nil
}

func (s shelf) Move(_ context.Context, _ banyan.Atom, what string, to banyan.Atom) error {
	*s.moved = banyan.Atom(what) + " to " + to
	return nil
}

func (s shelf) Rows(_ context.Context, _ banyan.Atom, table, from string, most int) (rows []introspect.Row, next string, err error) {
	if table != "prices" {
		return nil, "", errors.New("no such table")
	}
	for i := range most {
		rows = append(rows, introspect.Row{Key: fmt.Sprintf("%q", fmt.Sprint("tea", i, from)), Value: `"` + nasty + strings.Repeat("x", 3*rowBytes) + `"`})
	}
	return rows, `"tea & more"`, nil
}

func (s shelf) Unsafe(context.Context, banyan.Atom) ([]string, error) {
	return []string{"1 of 1 groups of the database would have no quorum"}, nil
}

// What buttons do is said before, and done only by who may.
func TestConfirmed(t *testing.T) {
	n, _ := node(t)
	moved := banyan.Atom("")
	here1, users := n.Name(), []User{{"Ines", "inspector's secret 1", Inspector}, {"Olga", "operator's secret 1", Operator}}
	h := New(n, Options{Users: users, Storage: shelf{at: here1, moved: &moved}})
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
	get(ines, "/rows?table=prices", 200, "tea0", "from=%22tea%20%26%20more%22", "Next page")
	get(ines, "/rows?table=none", 404, "Cannot show these rows", "no such table")
	if w := request(h, "GET", "/rows?table=prices", there, nil, as(ines)...); strings.Contains(w.Body.String(), "<script>alert") || w.Body.Len() > 2*maxRows*(rowBytes+200) {
		t.Errorf("rows are more than text, or %d bytes", w.Body.Len())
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
