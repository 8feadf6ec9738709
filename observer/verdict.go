// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/introspect"
)

// health is what the overview's verdict rests on.
type health struct {
	alarms   int
	nodes    []introspect.Node
	splits   int
	database introspect.Database // zero without one
	// databaseErr is why the status of the database is unknown.
	databaseErr error
}

// verdict is the heading of the overview.
type verdict struct{ Tone, Text string }

// verdict says that the cluster is healthy only if every part has answered, and none has a fault. The database knows
// its nodes also after a restart, when the cluster has not met them yet.
func (h health) verdict() verdict {
	var bad, doubtful []string
	count := func(list *[]string, n int, one, many string) {
		if n > 0 {
			*list = append(*list, fmt.Sprintf("%d %s", n, plural(n, one, many)))
		}
	}
	count(&bad, h.alarms, "alarm", "alarms")
	switch {
	case slices.ContainsFunc(h.database.Groups, lacksQuorum):
		bad = append(bad, "the database has no quorum")
	case slices.ContainsFunc(h.database.Groups, func(g introspect.DatabaseGroup) bool { return g.Trouble() != "" }):
		doubtful = append(doubtful, "the database needs attention")
	case h.databaseErr != nil:
		doubtful = append(doubtful, "the database could not be asked")
	}

	silent, unasked := databasePage{Database: h.database}.Away(), 0
	for _, n := range h.nodes {
		switch {
		case n.Missing(), n.State == "down":
			silent = append(silent, n.Name)
		case n.Silent != "" && n.State != "left":
			unasked++
		}
	}
	slices.Sort(silent)
	count(&doubtful, len(slices.Compact(silent)), "node does not answer", "nodes do not answer")
	count(&doubtful, unasked, "node cannot be observed", "nodes cannot be observed")
	if h.splits > 0 {
		doubtful = append(doubtful, "some nodes do not see each other")
	}

	text := strings.Join(slices.Concat(bad, doubtful), ", and ")
	if text == "" {
		return verdict{"good", "The cluster is healthy"}
	}
	text = strings.ToUpper(text[:1]) + text[1:]
	if len(bad) > 0 {
		return verdict{"bad", text}
	}
	return verdict{"warn", text}
}

func lacksQuorum(g introspect.DatabaseGroup) bool {
	return len(g.Voters) > 0 && g.Alive*2 <= len(g.Voters)
}

// replicas returns the nodes and groups of the database, if there is one. It needs no quorum.
func (o *Observer) replicas(ctx context.Context) (d introspect.Database, err error) {
	if !o.features().has(databaseFeature) {
		return d, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*introspect.Patience)
	defer cancel()
	if o.entities != nil { // a Storage of the program's own could hang
		d, err = introspect.Replicas(ctx, o.opts.Storage, o.nodeWith(databaseFeature))
	} else {
		d, err = friend.Of[introspect.View]().Database(ctx, o.node, o.nodeWith(databaseFeature))
	}
	if errors.Is(err, banyan.ErrNoProcess) {
		return introspect.Database{}, nil
	}
	return d, err
}
