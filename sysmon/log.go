// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/measure"
)

// The bounds of what is remembered of a log.
const (
	keepRecords = 1000
	keepText    = 2 << 10
)

// recorded are the last records of this program, of all handlers that KeepLog made.
var recorded struct {
	sync.Mutex
	list []measure.LogRecord // a ring once it is full
	next int
}

// KeepLog returns a handler that passes records to h and retains the last 1,000, for [Records] and "banyan logs".
// Install it for a node with [banyan.WithLogger], or for the whole program with [slog.SetDefault].
//
// A record is retained before h sees it, so a ReplaceAttr function of h does not redact it. Hide secrets with
// [slog.LogValuer].
//
// If h is the initial default handler of package slog, KeepLog replaces it with a [slog.TextHandler] that writes to the
// current output of package log. The initial handler writes through package log, which SetDefault redirects to the new
// default, so it would deadlock.
func KeepLog(h slog.Handler) slog.Handler {
	if fmt.Sprintf("%T", h) == "*slog.defaultHandler" {
		h = slog.NewTextHandler(log.Writer(), nil)
	}
	return &keeper{next: h}
}

// keeper is a handler, with what the records' attributes begin with.
type keeper struct {
	next   slog.Handler
	attrs  string
	prefix string // of the group that is open
}

// Enabled asks the next handler.
func (k *keeper) Enabled(ctx context.Context, l slog.Level) bool { return k.next.Enabled(ctx, l) }

// WithAttrs keeps them as text.
func (k *keeper) WithAttrs(attrs []slog.Attr) slog.Handler {
	c := *k
	c.next = k.next.WithAttrs(attrs)
	var b strings.Builder
	for _, a := range attrs {
		writeAttr(&b, k.prefix, a)
	}
	c.attrs += b.String()
	return &c
}

// WithGroup puts its name before the attributes that follow.
func (k *keeper) WithGroup(name string) slog.Handler {
	c := *k
	c.next = k.next.WithGroup(name)
	if name != "" {
		c.prefix += name + "."
	}
	return &c
}

// writeAttr resolves each member of a group: the group's own text would show what a slog.LogValuer hides.
func writeAttr(b *strings.Builder, prefix string, a slog.Attr) {
	if b.Len() >= keepText {
		return
	}
	v := a.Value.Resolve()
	if v.Kind() != slog.KindGroup {
		if text := v.String(); text != "" {
			b.WriteString(" " + prefix + a.Key + "=" + text)
		}
		return
	}
	if a.Key != "" {
		prefix += a.Key + "."
	}
	for _, member := range v.Group() {
		writeAttr(b, prefix, member)
	}
}

// Handle remembers a record and hands it on.
func (k *keeper) Handle(ctx context.Context, r slog.Record) error {
	var b strings.Builder
	b.WriteString(r.Message + k.attrs)
	r.Attrs(func(a slog.Attr) bool {
		writeAttr(&b, k.prefix, a)
		return true
	})
	text := b.String()
	if len(text) > keepText {
		text = strings.ToValidUTF8(text[:keepText], "") + "..."
	}
	x := measure.LogRecord{At: r.Time, Level: r.Level, Text: text}
	recorded.Lock()
	if len(recorded.list) < keepRecords {
		recorded.list = append(recorded.list, x)
	} else {
		recorded.list[recorded.next] = x
		recorded.next = (recorded.next + 1) % keepRecords
	}
	recorded.Unlock()
	return k.next.Handle(ctx, r)
}

// Records returns the latest records of level from or higher that [KeepLog] has retained in this program, oldest first.
// most limits their number.
func (internals) Records(from slog.Level, most int) (list []measure.LogRecord) {
	recorded.Lock()
	defer recorded.Unlock()
	n := len(recorded.list)
	for i := n - 1; i >= 0 && len(list) < most; i-- {
		if r := recorded.list[(recorded.next+i)%n]; r.Level >= from {
			list = append(list, r)
		}
	}
	for i, j := 0, len(list)-1; i < j; i, j = i+1, j-1 {
		list[i], list[j] = list[j], list[i]
	}
	return list
}
