// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// A node waits for a database server that is down, so its callers see only a timeout. Commands therefore ask the node
// about the server. Nodes of all releases answer that from memory.

const (
	outagePoll  = 500 * time.Millisecond
	outageProbe = time.Second // bounds the question to one node
)

func onServer(st ops.DatabaseStatus) bool {
	return len(st.Groups) == 0 && strings.Contains(st.Database, " ")
}

// serverOutage returns an error if the node reports that it has lost its database server.
func serverOutage(ctx context.Context, i ops.DB) error {
	ctx, cancel := context.WithTimeout(banyan.NoConnect(ctx), outageProbe)
	defer cancel()
	if st, err := i.Status(ctx); err != nil || !onServer(st) {
		return nil
	}
	list, err := i.Troubles(ctx, true)
	if err != nil || len(list) == 0 {
		return nil
	}
	return coded{exitUnreachable, explained{fmt.Errorf("node %s: %s (check the database server)", list[0].Node, list[0].Why)}}
}

// blameServer replaces a timeout with the outage that explains it. ctx may have expired.
func blameServer(ctx context.Context, node banyan.Atom, err error) error {
	if exitCode(err) == exitUnreachable && !errors.Is(err, banyan.ErrNoConnection) {
		if outage := serverOutage(context.WithoutCancel(ctx), ops.DBAt(node)); outage != nil {
			return outage
		}
	}
	return err
}

// untilOutage runs a request that needs the database, and cancels it when the node reports an outage. As after a
// timeout, a change may still take effect.
func untilOutage(ctx context.Context, node banyan.Atom, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var outage error
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		for outage == nil {
			select {
			case <-ctx.Done():
				return
			case <-time.After(outagePoll):
				outage = serverOutage(ctx, ops.DBAt(node))
			}
		}
	})
	err := do(ctx)
	cancel()
	watcher.Wait()
	if err != nil && outage != nil {
		return outage
	}
	return err
}

// askStored is ask for a command that needs the database.
func (k *connection) askStored(ctx context.Context, f *format, do func(context.Context, banyan.Atom) error) error {
	return k.ask(ctx, f, nil, func(ctx context.Context, node banyan.Atom) error {
		return untilOutage(ctx, node, func(ctx context.Context) error { return do(ctx, node) })
	})
}
