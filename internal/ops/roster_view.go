// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Rosters returns the rosters of all nodes, sorted by name.
func (v View) Rosters(ctx context.Context) ([]Roster, []Failure, error) {
	all, err := put[rosterAnswer](ctx, v, rosterQuery{})
	var list []Roster
	for _, r := range all.Rosters {
		list = append(list, r.Roster)
	}
	return list, all.Silent, err
}

// RosterKeys returns a page of a roster's keys. The failures are the nodes whose histories are missing. If no node runs
// the roster, the error is ErrNoProcess.
func (v View) RosterKeys(ctx context.Context, q KeyQuery) (RosterKeys, []Failure, error) {
	all, err := put[rosterAnswer](ctx, v, rosterQuery{})
	if err != nil {
		return RosterKeys{}, nil, err
	}
	i := slices.IndexFunc(all.Rosters, func(r reportedRoster) bool { return r.Roster.Name == q.Roster })
	if i < 0 {
		return RosterKeys{}, all.Silent, fmt.Errorf("%w: no node that answers runs the roster %q", ErrNoProcess, q.Roster)
	}
	listed, err := put[rosterAnswer](ctx, v, rosterQuery{Node: all.Rosters[i].By, List: q})
	if err != nil || len(listed.Page.Rows) == 0 {
		return listed.Page, all.Silent, err
	}
	ask := rosterQuery{List: KeyQuery{Roster: q.Roster}}
	for _, row := range listed.Page.Rows {
		ask.Histories = append(ask.Histories, row.Key)
	}
	remembered, err := put[rosterAnswer](ctx, v, ask)
	for i, row := range listed.Page.Rows {
		listed.Page.Rows[i].History = remembered.Histories[row.Key]
	}
	return listed.Page, remembered.Silent, err
}

// rosterQuery asks for the histories of keys if it names any, else for the keys if it names a roster, and else for the
// rosters.
type rosterQuery struct {
	Node      banyan.Atom
	List      KeyQuery
	Histories []string
}

type rosterAnswer struct {
	Rosters   []reportedRoster
	Page      RosterKeys
	Histories map[string]KeyHistory
	Silent    []Failure
}

type reportedRoster struct {
	Roster Roster
	By     banyan.Atom
}

func (q rosterQuery) whom() banyan.Atom { return q.Node }

func (q rosterQuery) at(node banyan.Atom) rosterQuery {
	q.Node = node
	return q
}

// Call implements banyan.Query.
func (q rosterQuery) Call(s *inspector, self *banyan.Self) (rosterAnswer, error) {
	return answer(s, self, q, func(parts []part[rosterAnswer]) rosterAnswer {
		all := rosterAnswer{Histories: map[string]KeyHistory{}, Silent: failures(parts)}
		for _, p := range parts {
			all.Rosters = append(all.Rosters, p.value.Rosters...)
			for key, h := range p.value.Histories {
				all.Histories[key] = all.Histories[key].Merge(h)
			}
		}
		// Each node knows all keys, unless it is joining or cut off.
		coldsort.Stable(all.Rosters, func(a, b reportedRoster) int {
			x, y := a.Roster, b.Roster
			return cmp.Or(cmp.Compare(x.Name, y.Name), zeroOne(x.Obstacle != "")-zeroOne(y.Obstacle != ""), y.Keys-x.Keys)
		})
		all.Rosters = slices.CompactFunc(all.Rosters, func(a, b reportedRoster) bool { return a.Roster.Name == b.Roster.Name })
		return all
	})
}

func (q rosterQuery) here(ctx context.Context, s *inspector) (a rosterAnswer, err error) {
	switch backend := nodelocal.Get[RosterBackend](s.node); {
	case backend == nil:
	case len(q.Histories) > 0:
		a.Histories, err = backend.Histories(ctx, q.List.Roster, q.Histories)
	case q.List.Roster != "":
		a.Page = backend.Keys(q.List)
	default:
		for _, r := range backend.Rosters() {
			a.Rosters = append(a.Rosters, reportedRoster{r, s.node.Name()})
		}
	}
	return a, err
}
