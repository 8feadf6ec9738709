// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

// entityLog is a page of one log of an entity, newest first.
type entityLog struct {
	Name      string
	Before    string // the cursor that the page continues from; "" on the first one
	Next      string // the value of "before" for older entries; "" if there are none
	Entries   []logEntry
	ReadError string
}

type logEntry struct {
	Time time.Time
	JSON string // up to maxEntryBytes; empty for roles below Operator
	Cut  bool
}

const (
	maxLogEntries = 20
	maxEntryBytes = 4 << 10
)

// loadLogs reads the latest entries of each log, or older ones of the log that the query names.
func (v *entityPage) loadLogs(ctx context.Context, at ops.Place, q url.Values) {
	names, err := at.Logs(ctx, v.Kind)
	if err != nil {
		v.LogsError = reason(err)
		return
	}
	v.Logs = make([]entityLog, len(names))
	for i, name := range names {
		v.Logs[i].Name = name
	}
	if i := slices.Index(names, q.Get("log")); i >= 0 {
		v.Logs[i].Before = q.Get("before")
	}
	var wg sync.WaitGroup
	for i := range v.Logs {
		wg.Go(func() {
			l := &v.Logs[i]
			page, err := at.LogPage(ctx, ops.LogQuery{Kind: v.Kind, Key: v.Key, Log: l.Name, Cursor: l.Before, Limit: maxLogEntries})
			if err != nil {
				l.ReadError = reason(err)
				return
			}
			l.Next = page.Next
			for _, e := range page.Entries {
				l.Entries = append(l.Entries, logEntryOf(e, v.Redacted))
			}
		})
	}
	wg.Wait()
}

func logEntryOf(e ops.LogEntry, redacted bool) logEntry {
	if redacted {
		return logEntry{Time: e.Time}
	}
	text := ops.PlainJSON(string(e.JSON))
	n := min(len(text), maxEntryBytes)
	return logEntry{e.Time, strings.ToValidUTF8(text[:n], ""), n < len(text)}
}
