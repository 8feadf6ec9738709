// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"os"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/supervisor"
)

// stopTrees stops the applications and the other supervision trees of a node, the newest first. Node.Stop would signal
// all of their children at once, and give them 5 s.
func stopTrees(ctx context.Context, node *banyan.Node) {
	for _, root := range slices.Backward(roots(node)) {
		if !isSupervisor(root) {
			_ = nodelocal.Get[*app.Running](node).Stop(ctx) // what is left is for Node.Stop
		} else if ref, err := banyan.RefOf[*supervisor.Server](node, root.PID); err == nil {
			// A normal exit does not spread to its parent, and from there to other trees. If the tree is stopping
			// already, the call fails when it has.
			_ = supervisor.Stop(ctx, ref, nil, banyan.Timeout(supervisor.Infinity))
		}
	}
}

// roots returns the processes that manage others and have no such ancestor, the oldest first.
func roots(node *banyan.Node) []banyan.ProcessInfo {
	var controller banyan.PID
	if nodelocal.Get[*app.Running](node) != nil {
		controller, _ = node.Whereis(app.ControllerName)
	}
	manages := func(p banyan.ProcessInfo) bool { return p.PID == controller || isSupervisor(p) }
	var list []banyan.ProcessInfo
	for p := range node.Processes {
		if manages(p) {
			list = append(list, p)
		}
	}
	list = slices.DeleteFunc(list, func(p banyan.ProcessInfo) bool {
		for parent, ok := node.Info(p.Parent); ok; parent, ok = node.Info(parent.Parent) {
			if manages(parent) {
				return true
			}
		}
		return !p.Parent.IsZero() && p.Parent.Node != node.Name() // its own supervisor would restart it
	})
	slices.SortFunc(list, func(a, b banyan.ProcessInfo) int { return a.Started.Compare(b.Started) })
	return list
}

func isSupervisor(p banyan.ProcessInfo) bool {
	return p.Kind == reflect.TypeFor[*supervisor.Server]().String()
}

// cancelAtSecond calls cancel at the second signal. It returns when ctx is done.
func cancelAtSecond(ctx context.Context, cancel func(), signals <-chan os.Signal) {
	defer cancel()
	for range 2 {
		select {
		case <-signals:
		case <-ctx.Done():
		}
	}
}
