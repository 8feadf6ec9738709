// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/banyan-go/banyan/internal/ops"
)

const keysPerRosterPage = 100

type rostersPage struct {
	Rosters []ops.Roster
	Silent  []ops.Failure
}

func loadRosters(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) { //lint:any the data of a template
	list, silent, err := o.view.Rosters(ctx)
	return rostersPage{list, silent}, err
}

type rosterPage struct {
	ops.RosterKeys
	Query  ops.KeyQuery
	Silent []ops.Failure
}

// First returns the address of the first page.
func (v rosterPage) First() string {
	return "roster?" + url.Values{"name": {v.Query.Roster}, "q": {v.Query.Search}}.Encode()
}

// Next returns the address of the next page. There must be one.
func (v rosterPage) Next() string {
	last := v.Rows[len(v.Rows)-1]
	return v.First() + "&" + url.Values{"status": {string(last.Status)}, "after": {last.Key}}.Encode()
}

func loadRoster(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any the data of a template
	query := ops.KeyQuery{
		Roster: q.Get("name"), Search: strings.TrimSpace(q.Get("q")),
		AfterStatus: ops.KeyStatus(q.Get("status")), After: q.Get("after"), Limit: keysPerRosterPage,
	}
	keys, silent, err := o.view.RosterKeys(ctx, query)
	if errors.Is(err, ops.ErrNoProcess) {
		return nil, trouble{What: "Roster not found", Why: "No node that answers runs it.", Link: "rosters", Text: "See all rosters"}
	}
	return rosterPage{keys, query, silent}, err
}
