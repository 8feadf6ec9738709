// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pg"
)

// keepRunning starts a process, and restarts it after each exit until the node stops.
func keepRunning(node *banyan.Node, name banyan.Atom, start func() (banyan.PID, error)) error {
	_, err := nodeHooks.KeepRunning(context.Background(), node, string(name), start)
	return err
}

// startScope starts a scope of process groups. After a restart the node's processes must join again, as in OTP.
func startScope(node *banyan.Node, scope pg.Scope) error {
	return keepRunning(node, banyan.Atom(scope), func() (banyan.PID, error) { return pg.Start(node, scope) })
}
