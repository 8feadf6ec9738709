// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// These limit a summary.
const (
	maxGroups   = 50
	maxExamples = 3
)

// failureWarnings are the warnings of Banyan that fail a rehearsal, as its errors do. They are parts of messages.
var failureWarnings = []string{
	"cannot be read", "cannot be decoded", "not understood", "job failed for good", "consumer failed",
	"reminder failed", "Remind failed",
}

// findings collects the problems and notes of a rehearsal. It is also the slog.Handler of the nodes.
type findings struct {
	log   slog.Handler
	first chan struct{} // closed at the first problem

	mu              sync.Mutex
	problems, notes groups
	closed          bool
}

// groups are findings by title.
type groups map[string]group

type group struct {
	count    int
	examples []string
	stack    string
}

func newFindings(t *testing.T) *findings {
	f := &findings{log: slog.DiscardHandler, problems: groups{}, notes: groups{}}
	if os.Getenv(logVariable) == "all" {
		f.log = slog.NewTextHandler(t.Output(), nil)
	}
	return f
}

func (f *findings) problem(title, example string) { f.add(f.problems, title, example, "") }
func (f *findings) note(title, example string)    { f.add(f.notes, title, example, "") }

func (f *findings) add(to groups, title, example, stack string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	if len(to) >= maxGroups && to[title].count == 0 {
		title = "others"
	}
	g, clean := to[title], len(f.problems) == 0
	g.count++
	if len(g.examples) < maxExamples && !slices.Contains(g.examples, example) {
		g.examples = append(g.examples, example)
	}
	if g.stack == "" {
		g.stack = stack
	}
	to[title] = g
	if clean && len(f.problems) > 0 {
		close(f.first)
	}
}

func (f *findings) failed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.problems) > 0
}

// close discards all later findings.
func (f *findings) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
}

func (f *findings) report(t *testing.T) {
	f.close()
	if len(f.notes) > 0 {
		t.Logf("servicetest: notes of the rehearsal:%v", f.notes)
	}
	if f.failed() {
		t.Errorf("servicetest: the rehearsal failed:%v", f.problems)
	}
}

func (all groups) String() string {
	var b strings.Builder
	for _, title := range slices.Sorted(maps.Keys(all)) {
		g := all[title]
		fmt.Fprintf(&b, "\n%dx %s", g.count, title)
		for _, example := range g.examples {
			fmt.Fprintf(&b, "\n    %.1000s", example)
		}
		for line := range strings.Lines(g.stack) {
			fmt.Fprintf(&b, "\n        %s", strings.TrimSuffix(line, "\n"))
		}
	}
	return b.String()
}

func (f *findings) WithAttrs([]slog.Attr) slog.Handler { return f }
func (f *findings) WithGroup(string) slog.Handler      { return f }

func (f *findings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || f.log.Enabled(ctx, level)
}

func (f *findings) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn || !keepRecord(r, false) {
		return f.log.Handle(ctx, r)
	}
	to := f.notes
	title := r.Message
	example := r.Time.UTC().Format(time.RFC3339)
	stack := ""
	inMessage := func(part string) bool { return strings.Contains(r.Message, part) }
	if _, own := origin(r.PC); own && (r.Level >= slog.LevelError || slices.ContainsFunc(failureWarnings, inMessage)) {
		to = f.problems
	}
	for a := range r.Attrs {
		switch a.Key {
		case "job", "message", "kind", "consumer":
			title += " " + a.String()
		case "stack":
			stack = a.Value.String()
		case "pid", "id":
		default:
			example += fmt.Sprintf(" %s=%q", a.Key, a.Value)
		}
	}
	f.add(to, title, example, stack)
	return f.log.Handle(ctx, r)
}
