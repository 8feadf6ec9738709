// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"cmp"
	"context"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
)

// backend serves operators. Lists come from the directories, so they neither wait for an agent nor delay it for long.
type backend struct{ all *directories }

func (l location) status() ops.KeyStatus {
	switch {
	case l.failure != "" || l.unstable:
		return ops.KeyFailing
	case l.pid.IsZero():
		return ops.KeyWaiting
	case l.owner != "" && l.owner != l.pid.Node:
		return ops.KeyMoving
	}
	return ops.KeyRunning
}

// Rosters implements ops.RosterBackend.
func (b backend) Rosters() (list []ops.Roster) {
	for name, d := range b.all.byName.Range {
		if r, runs := d.(*directory).summary(name.(string)); runs {
			list = append(list, r)
		}
	}
	return list
}

func (d *directory) summary(name string) (r ops.Roster, runs bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	r = ops.Roster{Name: name, Keys: len(d.keys), Running: map[banyan.Atom]int{}}
	if d.obstacle != nil {
		r.Obstacle = d.obstacle.Error()
	}
	for _, l := range d.keys {
		if !l.pid.IsZero() {
			r.Running[l.pid.Node]++
		}
		switch l.status() {
		case ops.KeyFailing:
			r.Failing++
		case ops.KeyWaiting:
			r.Waiting++
		case ops.KeyMoving:
			r.Moving++
		}
	}
	return r, !d.agent.IsZero()
}

// lookup does not create a directory, since the name comes from a request.
func (b backend) lookup(name string) *directory {
	if d, ok := b.all.byName.Load(name); ok {
		return d.(*directory)
	}
	return &directory{}
}

func compareKeys(a, b ops.RosterKey) int {
	return cmp.Or(cmp.Compare(a.Status.Rank(), b.Status.Rank()), strings.Compare(a.Key, b.Key))
}

// Keys implements ops.RosterBackend. It reads each key once, and keeps at most two pages.
func (b backend) Keys(q ops.KeyQuery) (page ops.RosterKeys) {
	limit, search := min(max(q.Limit, 1), ops.MaxKeys), strings.ToLower(strings.TrimSpace(q.Search))
	after := ops.RosterKey{Key: q.After, Status: q.AfterStatus}
	trim := func() {
		coldsort.Sort(page.Rows, compareKeys)
		if len(page.Rows) > limit {
			page.Rows, page.More = page.Rows[:limit], true
		}
	}
	d := b.lookup(q.Roster)
	d.mu.RLock()
	defer d.mu.RUnlock()
	for key, l := range d.keys {
		if search != "" && !strings.Contains(strings.ToLower(key), search) {
			continue
		}
		page.Matches++
		row := ops.RosterKey{Key: key, Status: l.status(), PID: l.pid, Node: cmp.Or(l.pid.Node, l.owner)}
		if row.Node != l.owner {
			row.Target = l.owner
		}
		isEarlier := q.AfterStatus != "" && compareKeys(row, after) <= 0
		isLater := page.More && compareKeys(row, page.Rows[limit-1]) > 0
		if !isEarlier && !isLater {
			page.Rows = append(page.Rows, row)
		}
		if len(page.Rows) == 2*limit {
			trim()
		}
	}
	trim()
	return page
}

// Histories implements ops.RosterBackend.
func (b backend) Histories(ctx context.Context, roster string, keys []string) (map[string]ops.KeyHistory, error) {
	d := b.lookup(roster)
	d.mu.RLock()
	pid := d.agent
	d.mu.RUnlock()
	if pid.IsZero() {
		return nil, nil
	}
	ref, err := banyan.RefOf[*agent](banyan.NodeOf(ctx), pid)
	if err != nil {
		return nil, err
	}
	return banyan.Call(ctx, ref, historiesOf{keys})
}

// historiesOf is only sent within a node.
type historiesOf struct{ Keys []string }

// Call returns the histories of those keys that have failed here.
func (m historiesOf) Call(a *agent, _ *banyan.Self) (map[string]ops.KeyHistory, error) {
	histories := map[string]ops.KeyHistory{}
	for _, key := range m.Keys {
		if c := a.children[key]; c != nil && c.history != nil {
			histories[key] = *c.history
		}
	}
	return histories, nil
}
