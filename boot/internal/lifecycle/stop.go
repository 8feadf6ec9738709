// SPDX-License-Identifier: Apache-2.0

package lifecycle

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/stophook"
	"github.com/banyan-go/banyan/supervisor"
)

var hooks = friend.Of[banyan.Node]()

// startGrace is how long a stop waits for a supervisor that is in turn waiting for a constructor.
const startGrace = 5 * time.Second

// closeTime is how long a stop waits for the database to close its files.
const closeTime = 5 * time.Second

// Stop stops a node that has drained. Its database works for as long as any process runs. When ctx is done, it stops
// waiting for the trees, for other nodes and for the database.
func Stop(ctx context.Context, node *banyan.Node) error {
	stopTrees(ctx, node)
	for _, r := range stophook.All(node) {
		if started, ok := r.Started(); ok {
			hooks.RunStopHooks(ctx, node, started) // they may use it, or close it themselves
		}
	}
	for _, r := range stophook.All(node) {
		_ = await(ctx, func() error { // after an error, the other nodes cope as they do with a crash
			r.Retire()
			return nil
		})
	}
	err := node.Stop(context.Background())
	if errors.Is(err, banyan.ErrStuck) { // a transaction may never return
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, closeTime)
	defer cancel()
	for _, r := range stophook.All(node) {
		if failed := await(ctx, r.Close); failed != nil { // the next start recovers as after a crash
			node.Logger().Warn("database was not closed", "error", failed)
		}
	}
	return err
}

// await calls f, and abandons it when ctx is done: the program is about to exit.
func await(ctx context.Context, f func() error) error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stopTrees stops the applications and the other supervision trees of a node, the newest first. Node.Stop would signal
// all of their children at once, and give them 5 s.
func stopTrees(ctx context.Context, node *banyan.Node) {
	for _, root := range slices.Backward(roots(node)) {
		hooks.RunStopHooks(ctx, node, root.Started) // they may need it, and one of them stops the applications
		if isSupervisor(root) {
			hooks.StopProcess(node, root.PID)
		}
		awaitExit(ctx, node, root.PID)
	}
}

func awaitExit(ctx context.Context, node *banyan.Node, pid banyan.PID) {
	overdue := time.NewTicker(startGrace)
	defer overdue.Stop()
	for _, alive := node.Info(pid); alive && ctx.Err() == nil; _, alive = node.Info(pid) {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-overdue.C:
			abortStarts(ctx, node)
		}
	}
}

// abortStarts kills the supervised children whose constructors have been running for startGrace.
func abortStarts(ctx context.Context, node *banyan.Node) {
	for _, p := range slices.Collect(node.Processes) {
		if p.Label != "" && !isSupervisor(p) && time.Since(p.Started) >= startGrace && hooks.Starting(node, p.PID) {
			_ = banyan.SendExit(node.Context(ctx), p.PID, banyan.ErrKill) // it may have exited
		}
	}
}

// roots returns the processes that manage others and have no such ancestor, the oldest first.
func roots(node *banyan.Node) []banyan.ProcessInfo {
	controller, _ := node.Whereis(app.ControllerName)
	manages := func(p banyan.ProcessInfo) bool { return p.PID == controller || isSupervisor(p) }
	var list []banyan.ProcessInfo
	for p := range node.Processes {
		if manages(p) {
			list = append(list, p)
		}
	}
	list = slices.DeleteFunc(list, func(p banyan.ProcessInfo) bool {
		if slices.ContainsFunc(stophook.All(node), func(r stophook.Resource) bool { return r.Owns(p.PID) }) {
			return true
		}
		for parent, ok := node.Info(p.Parent); ok; parent, ok = node.Info(parent.Parent) {
			if manages(parent) {
				return true
			}
		}
		return !p.Parent.IsZero() && p.Parent.Node != node.Name() // its own supervisor would restart it
	})
	coldsort.Sort(list, func(a, b banyan.ProcessInfo) int { return a.Started.Compare(b.Started) })
	return list
}

func isSupervisor(p banyan.ProcessInfo) bool {
	return p.Kind == reflect.TypeFor[*supervisor.Server]().String()
}
