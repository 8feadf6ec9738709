// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// checkNodes refuses an address or a form that names a node which takes no part, by itself or in a pid. To ask a node
// means to connect to it, and any web site can have a browser fetch an address.
func (o *Observer) checkNodes(ctx context.Context, get func(string) string) error {
	var named []banyan.Atom
	if node := get("node"); node != "" && get("do") != string(move) { // where to: package place knows its candidates
		named = append(named, banyan.Atom(node))
	}
	if pid, err := ops.ParsePID(get("pid")); err == nil { // else the page says what is wrong with it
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
			if down := o.nodeDown(ctx, node, get); down != nil {
				return down
			}
			return trouble{What: "Node not found", Link: "map", Text: "See all nodes",
				Why: fmt.Sprintf("%q is not a Banyan node in this cluster, or has left it.", node)}
		}
	}
	return nil
}

// nodeDown returns the page for a request about a node that does not answer. It returns nil if the node does, or is
// unknown. get reads the request.
func (o *Observer) nodeDown(ctx context.Context, name banyan.Atom, get func(string) string) error {
	// The request may have used up the time.
	ctx, cancel := context.WithTimeout(ops.AtOnce(context.WithoutCancel(ctx)), 3*ops.NodeTimeout/2)
	defer cancel()
	nodes, _ := o.view.Nodes(ctx) // the error of the request says more
	i := slices.IndexFunc(nodes, func(n ops.Node) bool { return n.Name == name })
	if i < 0 || nodes[i].Silent == "" || nodes[i].Unobservable() {
		return nil
	}
	t := trouble{What: nodeIsDown, Why: fmt.Sprintf("%s: %s", name, absence(nodes[i]))}
	t.Link, t.Text = "node?name="+url.QueryEscape(string(name)), "See what the other nodes know of it"
	if get("node") != "" && get("name") == "" && get("as") == "" && get("do") == "" { // the page is a list
		for _, n := range nodes {
			if n.Silent == "" {
				t.Others = append(t.Others, n.Name)
			}
		}
	}
	return t
}

const nodeIsDown = "This node is down"

// explainSilence replaces the error of a request about one node, if that node is down.
func (o *Observer) explainSilence(ctx context.Context, err error, get func(string) string) error {
	isSilence := errors.Is(err, banyan.ErrNoConnection) || errors.Is(err, banyan.ErrTimeout) || errors.Is(err, context.DeadlineExceeded)
	pid, _ := ops.ParsePID(get("pid"))
	if node := cmp.Or(pid.Node, banyan.Atom(get("node"))); isSilence && node != "" {
		if down := o.nodeDown(ctx, node, get); down != nil {
			return down
		}
	}
	return err
}

// absence says why there is no data from a node, and since when.
func absence(n ops.Node) string {
	text := "it does not answer."
	switch {
	case n.Unobservable():
		return n.Silent + "."
	case n.Stopped():
		text = "it has stopped."
	}
	if n.LastSeen.IsZero() {
		return text + " It has not been seen since the queried node started."
	}
	return fmt.Sprintf("%s It was last seen at %s, %s.", text, timeOfDay(n.LastSeen), since(n.LastSeen))
}
