// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A restore puts the log entries of a deleted key back under their old numbers. So cursors stay valid, and consumers do
// not get the entries again. They are written after the state, oldest first: the log is complete if it has the newest.

func init() { // they may get fields
	banyan.RegisterCall[restoreLogQuery]("")
	banyan.RegisterCall[putEntriesBack]("")
	banyan.RegisterError("place.foreign_log", logs.ErrForeign)
}

// restoredLogPiece bounds the entries of one request.
const restoredLogPiece = 1 << 20

// logEnds returns the newest entry of each log, without its data. entries is ordered by log and number.
func logEnds(entries []store.LogEntry) (ends []store.LogEntry) {
	for i, e := range entries {
		if i+1 == len(entries) || entries[i+1].Log != e.Log {
			ends = append(ends, store.LogEntry{Log: e.Log, Seq: e.Seq, At: e.At})
		}
	}
	return ends
}

// compareLogs reports whether the logs of a key lack entries of the backup, and whether they have later entries or
// edits.
func (l *localKind) compareLogs(ctx context.Context, key string, ends []store.LogEntry) (missing, later bool, _ error) {
	endOf := func(log string) (end store.LogEntry) {
		if i := slices.IndexFunc(ends, func(e store.LogEntry) bool { return e.Log == log }); i >= 0 {
			end = ends[i]
		}
		end.Seq = logs.Rekeyed(end.Seq, l.kind.d.name, end.Base(), key)
		return end
	}
	for _, log := range l.kind.d.logs {
		end := endOf(log.name)
		newest := max(end.Seq, endOf(store.EditsOf(log.name)).Seq)
		after, err := l.log(ctx, store.LogQuery{Log: log.name, Key: key, From: newest, Limit: 1, Edits: true})
		if err != nil {
			return false, false, err
		}
		later = later || len(after.Entries) > 0
		if end.Seq == "" || log.keep > 0 && l.p.clock.Until(end.At) < -log.keep {
			continue
		}
		had, err := l.hasHad(ctx, log.name, key, end.Seq)
		if err != nil {
			return false, false, err
		}
		missing = missing || !had
	}
	return missing, later, nil
}

// hasHad reports whether the log of a key has an entry, or a turn has deleted that. A restore must not bring back what
// a user has erased from a log that still exists.
func (l *localKind) hasHad(ctx context.Context, log, key string, number store.Seq) (bool, error) {
	if entry, err := l.logEntry(ctx, log, key, number); err != nil || entry != nil {
		return err == nil, err
	}
	for q := (store.LogQuery{Log: store.EditsOf(log), Key: key, From: number, Limit: maxPageRows}); ; {
		page, err := l.log(ctx, q)
		if err != nil {
			return false, err
		}
		for _, e := range page.Entries {
			if kind, target := e.Edit(); kind == store.Deletion && target == number {
				return true, nil
			}
			q.From = e.Seq
		}
		if !page.More {
			return false, nil
		}
	}
}

// lostLogMeanwhile reports whether a deletion has come between the comparison of the logs and the restore of the state.
// After a deletion that follows the restore, the log must stay deleted.
func (l *localKind) lostLogMeanwhile(ctx context.Context, key string, ends []store.LogEntry) (bool, error) {
	if len(ends) == 0 {
		return false, nil
	}
	missing, _, err := l.compareLogs(ctx, key, ends)
	if err != nil || !missing {
		return false, err
	}
	live, _, err := l.record(ctx, key)
	return live.Exists, err
}

// restoreLog sends the log entries of e, and returns a caveat or "".
func (r Remote) restoreLog(ctx context.Context, e BackupEntity) (caveat string, _ error) {
	for rest := e.log; len(rest) > 0; {
		n := 0
		for size := 0; n < len(rest) && size < restoredLogPiece; n++ {
			size += rest[n].Size()
		}
		_, err := banyan.Call(ctx, r.at, restoreLogQuery{e.Kind, putEntriesBack{e.Key, rest[:n]}}, banyan.Timeout(leaveTime))
		if errors.Is(err, logs.ErrForeign) {
			return "the log is not restored, because the backup is of another database", nil
		}
		if err != nil {
			return "", fmt.Errorf("place: %s: the state is restored, but the log is not complete; repeat the restore: %w",
				receiverName(e.Kind, e.Key), err)
		}
		rest = rest[n:]
	}
	return "", nil
}

type restoreLogQuery struct {
	Kind string
	Put  putEntriesBack
}

func (m restoreLogQuery) Call(s *remoteServer, self *banyan.Self) (bool, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (bool, error) {
		if err := checkKey(m.Kind, m.Put.Key); err != nil {
			return false, err
		}
		_, err := callShard(ctx, l.shardOf(m.Put.Key), m.Put, banyan.Timeout(leaveTime))
		return true, err
	})
}

// putEntriesBack asks a shard to store log entries of a key under the numbers that they have.
type putEntriesBack struct {
	Key     string
	Entries []store.LogEntry
}

func (putEntriesBack) Idempotent() bool { return true }

func (m putEntriesBack) Call(s *shard, self *banyan.Self) (bool, error) {
	if s.tenure.logbook == nil {
		return false, fmt.Errorf("%w: kind %q has no logs", errors.ErrUnsupported, s.kind.d.name)
	}
	answerAside(self, func(ctx context.Context) (bool, error) {
		err := s.tenure.logbook.PutBack(ctx, m.Key, m.Entries)
		notifyWatchers := s.watched.changed(m.Key, nil, nil)
		notifyWatchers()
		return true, err
	})
	return false, nil
}

// hasOrphanedLog reports whether the key, which does not exist, has log entries that no deletion has hidden. A
// deletion by a build without logs leaves them.
func (st *startup) hasOrphanedLog(ctx context.Context) (bool, error) {
	a := st.a
	if a.kind == nil || len(a.d.logs) == 0 {
		return false, nil
	}
	return a.tenure.store.HasUncutEntries(ctx, a.key)
}
