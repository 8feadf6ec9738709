// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Record is a log record that is remembered.
type Record struct {
	At    time.Time
	Level slog.Level
	Text  string // the message and its attributes
}

// Immutable lets it be sent without a copy.
func (Record) Immutable() {}

// The bounds of what is remembered of a log.
const (
	keepRecords = 1000
	keepText    = 2 << 10
)

// recorded are the last records of this program, of all handlers that KeepLog made.
var recorded struct {
	sync.Mutex
	list []Record // a ring once it is full
	next int
}

// KeepLog makes a handler remember the last 1000 records, and hand them on: so that they can be seen from elsewhere,
// as by "banyan logs". Give it to the node, by banyan.WithLogger, or to the whole program, by slog.SetDefault.
//
// It remembers a record before h sees it. Hide secrets with slog.LogValuer: a ReplaceAttr of h comes too late.
//
// The handler that slog begins with writes by package log, and SetDefault makes that write by the new default: each
// record would wait for itself. In its place a slog.TextHandler writes to where package log writes now.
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
	x := Record{r.Time, r.Level, text}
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

// Records are the last records of this program from a level on, up to most of them, the newest last.
func Records(from slog.Level, most int) (list []Record) {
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
