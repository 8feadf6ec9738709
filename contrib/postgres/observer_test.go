// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/chromium"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/observer"
)

func TestObserverDuringAnOutage(t *testing.T) {
	browser := chromium.Start(t)
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 2, "-postgres-lease", "1s", "-log-level", "error")
	deposit(t, c, 0, 4711, 4711)
	user := observer.User{Name: "ann", Secret: "the-secret-of-this-test", Role: observer.Operator}
	site := httptest.NewServer(observer.New(c.Nodes[0].Node, observer.Options{Users: []observer.User{user}}))
	defer site.Close()
	shows := func(text string) string { return "document.body.innerText.includes(" + strconv.Quote(text) + ")" }

	overview := browser.Open(site.URL + "/#secret=" + user.Secret)
	overview.Await(shows("The cluster is healthy"))
	browser.Open(site.URL + "/entity?kind=account&key=ann").Await(shows("4711"))
	database := browser.Open(site.URL + "/database")
	database.Await(shows("The cluster is healthy") + " && " + shows("banyan_place"))

	s.Crash()
	for _, page := range []*chromium.Page{overview, database} {
		page.Await(shows("2 nodes are not ready") + " && " + shows("PostgreSQL at 127.0.0.1:"))
	}
	check(t, s.Start())
	overview.Await(shows("The cluster is healthy"))
}
