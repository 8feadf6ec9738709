// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/banyan-go/banyan/sysmon"
)

// logger returns the logger of the node. Without -log-format it writes through the program's default handler.
func (c *config) logger() *slog.Logger {
	h := slog.Default().Handler()
	options := &slog.HandlerOptions{Level: c.level, ReplaceAttr: durationAsText}
	switch out := log.Writer(); {
	case c.logFormat == "json":
		h = slog.NewJSONHandler(c.stderr, options)
	case c.logFormat == "text":
		h = slog.NewTextHandler(c.stderr, options)
	case c.logLevel == "":
	case fmt.Sprintf("%T", h) == "*slog.defaultHandler": // KeepLog must not find this one behind a wrapper
		h = slog.NewTextHandler(out, options)
	default:
		h = leveled{h, c.level}
	}
	return slog.New(sysmon.KeepLog(h)).With("node", c.node) // KeepLog is for "banyan logs"
}

// leveled replaces the level of a handler.
type leveled struct {
	slog.Handler
	level slog.Level
}

func (l leveled) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

func (l leveled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return leveled{l.Handler.WithAttrs(attrs), l.level}
}

func (l leveled) WithGroup(name string) slog.Handler {
	return leveled{l.Handler.WithGroup(name), l.level}
}

// durationAsText gives durations a unit in JSON too.
func durationAsText(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		return slog.String(a.Key, a.Value.String())
	}
	return a
}
