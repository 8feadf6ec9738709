// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

const recordsPerPage = 200

// logsPage is what nodes have logged, the newest first.
type logsPage struct {
	ops.Logs
	node          banyan.Atom
	level, search string
	names         []banyan.Atom
	before        time.Time // zero on the first page
	more          bool
}

// What was chosen, and can be.
func (v logsPage) Node() banyan.Atom    { return v.node }
func (v logsPage) Names() []banyan.Atom { return v.names }
func (v logsPage) Level() string        { return v.level }
func (v logsPage) Levels() []string     { return []string{"DEBUG", "INFO", "WARN", "ERROR"} }
func (v logsPage) Search() string       { return v.search }

func (v logsPage) address() string {
	return "logs?" + url.Values{"node": {string(v.node)}, "level": {v.level}, "q": {v.search}}.Encode()
}

// Newest returns the address of the first page, or "" if this is it.
func (v logsPage) Newest() string {
	if v.before.IsZero() {
		return ""
	}
	return v.address()
}

// Older returns the address of the next page, or "".
func (v logsPage) Older() string {
	if !v.more {
		return ""
	}
	return v.address() + "&before=" + strconv.FormatInt(v.Rows[len(v.Rows)-1].At.UnixNano(), 10)
}

func loadLogs(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any the data of a template
	v := logsPage{node: banyan.Atom(q.Get("node")), names: o.names(ctx), search: strings.TrimSpace(q.Get("q"))}
	var level slog.Level
	if level.UnmarshalText([]byte(q.Get("level"))) != nil {
		level = slog.LevelInfo
	}
	v.level = level.String()
	if nanos, err := strconv.ParseInt(q.Get("before"), 10, 64); err == nil {
		v.before = time.Unix(0, nanos)
	}
	var err error
	v.Logs, err = o.view.SearchLogs(ctx, v.node, level, v.search, v.before)
	slices.Reverse(v.Rows)
	shown := min(recordsPerPage, len(v.Rows))
	for shown < len(v.Rows) && v.Rows[shown].At.Equal(v.Rows[shown-1].At) { // the next page begins before that time
		shown++
	}
	v.Rows, v.more = v.Rows[:shown], shown < len(v.Rows)
	return v, err
}
