// SPDX-License-Identifier: Apache-2.0

package banyantest

import (
	"context"
	"log/slog"
)

// LogFilter returns an option that writes a node's log record to the test log only if keep returns true for it.
// keep may be called concurrently.
func LogFilter(keep func(node string, r slog.Record) bool) ClusterOption {
	return clusterOption(func(c *clusterConfig) { c.keep = keep })
}

type filter struct {
	slog.Handler
	node string
	keep func(node string, r slog.Record) bool
}

func (f filter) Handle(ctx context.Context, r slog.Record) error {
	if !f.keep(f.node, r) {
		return nil
	}
	return f.Handler.Handle(ctx, r)
}

func (f filter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return filter{f.Handler.WithAttrs(attrs), f.node, f.keep}
}

func (f filter) WithGroup(name string) slog.Handler {
	return filter{f.Handler.WithGroup(name), f.node, f.keep}
}
