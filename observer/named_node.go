// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
)

// checkNodes refuses an address or a form that names a node which takes no part, by itself or in a pid. To ask a node
// means to connect to it, and any web site can have a browser fetch an address.
func (o *Observer) checkNodes(ctx context.Context, get func(string) string) error {
	var named []banyan.Atom
	if node := get("node"); node != "" && get("do") != string(move) { // where to: the Storage knows its candidates
		named = append(named, banyan.Atom(node))
	}
	if pid, err := introspect.ParsePID(get("pid")); err == nil { // else the page says what is wrong with it
		named = append(named, pid.Node)
	}
	if len(named) == 0 {
		return nil
	}
	names, err := o.view.Names(ctx)
	if err != nil {
		return err
	}
	for _, node := range named {
		if !slices.Contains(names, node) {
			return trouble{What: "Node not found", Link: "map", Text: "See all nodes",
				Why: fmt.Sprintf("%q is not a Banyan node in this cluster, or has left it.", node)}
		}
	}
	return nil
}
