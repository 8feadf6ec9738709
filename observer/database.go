// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// groupTrouble is what is wrong with one or more groups.
type groupTrouble struct {
	Text   string
	Groups []uint64
}

// Troubles has each trouble once: a node that is away gives many groups the same one.
func (v databasePage) Troubles() (list []groupTrouble) {
	for _, g := range v.Troubled {
		i := slices.IndexFunc(list, func(t groupTrouble) bool { return t.Text == g.Trouble() })
		if i < 0 {
			i, list = len(list), append(list, groupTrouble{Text: g.Trouble()})
		}
		list[i].Groups = append(list[i].Groups, g.Number)
	}
	return list
}

// Away are the nodes that have replicas and are not heard.
func (v databasePage) Away() (list []banyan.Atom) {
	for _, n := range v.Nodes {
		if n.Stores > 0 && (n.State != "up" || n.Silent > every) {
			list = append(list, n.Name)
		}
	}
	return list
}

type databasePage struct {
	ops.Database
	Troubled []ops.DatabaseGroup
	Thin     int // tables that have fewer copies than they should
	None     bool
	judged
}

func loadDatabase(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) { //lint:any the data of a template
	var health ops.Health
	var healthErr error
	var wg sync.WaitGroup
	wg.Go(func() { health, healthErr = o.view.Health(ctx) })
	at := o.database()
	d, err := at.Describe(ctx)
	wg.Wait()
	if errors.Is(err, banyan.ErrNoProcess) {
		return databasePage{None: true, judged: judged{health.Verdict()}}, healthErr
	}
	if err := cmp.Or(err, healthErr); err != nil {
		return nil, err
	}
	if d.NoTables != "" && health.Verdict().Level == ops.Healthy {
		failure := ops.Failure{Node: cmp.Or(at.Node, o.node.Name()), Why: "it has not listed the tables: " + d.NoTables}
		health.Unanswered = append(health.Unanswered, failure)
	}
	v := databasePage{Database: d, judged: judged{health.Verdict()}}
	for _, g := range d.Groups {
		if g.Trouble() != "" {
			v.Troubled = append(v.Troubled, g)
		}
	}
	for _, t := range d.Tables {
		if t.Copies < everywhere && t.Present < t.Copies {
			v.Thin++
		}
	}
	return v, nil
}

// everywhere is the number of copies of a table that each node has.
const everywhere = 255
