// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // these may get fields
	banyan.RegisterCall[restoreQuery]("")
	banyan.RegisterCall[restoreEntity]("")
	banyan.RegisterType[backupRecord]("#{}")
	banyan.RegisterType[RestoreResult]("#{}")
}

// RestoreOptions are the options of [Remote.Restore].
type RestoreOptions struct {
	// DryRun compares and checks the state, but changes nothing. It does not check unique values.
	DryRun bool
	// Reminders replaces the entity's reminders with those of the backup. Overdue ones fire at once, even if they have
	// fired before. By default an existing entity keeps its reminders, and a deleted one gets back those that repeat
	// or are not due yet.
	Reminders bool
}

// RestoreResult describes an entity just before [Remote.Restore].
type RestoreResult struct {
	Existed bool
	// Differed is false if there was nothing to restore.
	Differed bool
	// OtherReminders reports that the entity is left with other reminders than it has in the backup.
	OtherReminders bool
}

// Restore replaces the state of an entity with that in a backup, or recreates the entity, as [Remote.Set] does with
// [AnyVersion]. It keeps the stored form, including fields that the running build does not know. It does not change the
// outbox, logs or receipts. [ExpireAfter] counts from the restore.
//
// The errors are [ErrInvalidState] if the running build cannot read the state, and [ErrTaken].
func (r Remote) Restore(ctx context.Context, e BackupEntity, o RestoreOptions) (RestoreResult, error) {
	m := restoreQuery{e.Kind, o.DryRun, restoreEntity{Key: e.Key, Backup: e.record, Reminders: o.Reminders}}
	result, err := atMostOnce(ctx, receiverName(e.Kind, e.Key), reflect.ValueOf(m), func() (RestoreResult, error) {
		m.Restore.By, m.Restore.Stamp = requester(ctx)
		return banyan.Call(ctx, r.at, m)
	})
	return result, notStarted(err)
}

type restoreQuery struct {
	Kind    string
	DryRun  bool
	Restore restoreEntity
}

func (m restoreQuery) Call(s *remoteServer, self *banyan.Self) (RestoreResult, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (result RestoreResult, _ error) {
		key := m.Restore.Key
		if err := checkKey(m.Kind, key); err != nil {
			return result, err
		}
		live, elements, err := l.record(ctx, key)
		if err != nil {
			return result, err
		}
		if result = m.Restore.compare(ctx, l, live, elements); result.Differed {
			_, err = m.Restore.Backup.index(ctx, l) // before the entity is stopped for nothing
		}
		if err == nil && !m.DryRun && (result.Differed || l.kind.d.saving.lazy()) { // it may have unsaved changes
			_, err = callShard(ctx, l.shardOf(key), m.Restore, banyan.Timeout(leaveTime))
		}
		return result, olderHolder(err)
	})
}

// restoreEntity asks a shard to restore a key.
type restoreEntity struct {
	Key       string
	Backup    backupRecord
	Reminders bool
	By        banyan.Atom
	Stamp     []byte
}

func (m restoreEntity) Call(s *shard, _ *banyan.Self) (bool, error) {
	return false, s.queueStamped(m.Key, m.Stamp, deletion{purpose: forReplace, replacement: m})
}

func (m restoreEntity) compare(ctx context.Context, l *localKind, live store.Record, elements []store.Element) RestoreResult {
	return RestoreResult{
		Existed: live.Exists,
		Differed: !m.Backup.hasState(ctx, l, live, elements) ||
			m.Reminders && !equivalentReminders(live.Reminders, m.Backup.Reminders),
		OtherReminders: !equivalentReminders(m.reminders(live, l.p.clock.Now()), m.Backup.Reminders),
	}
}

// reminders returns those that the entity has after the restore.
func (m restoreEntity) reminders(live store.Record, now time.Time) (list []store.Reminder) {
	switch {
	case m.Reminders:
		return m.Backup.Reminders
	case live.Exists:
		return live.Reminders
	}
	for _, r := range m.Backup.Reminders {
		if _, spec := splitReminder(r); spec != "" && r.At <= now.UnixMicro() {
			if next, err := recurrence.Next(spec, time.UnixMicro(r.At), now); err == nil {
				r.At = next.UnixMicro()
			}
		}
		if r.At > now.UnixMicro() {
			list = append(list, r)
		}
	}
	return list
}

// equivalentReminders ignores order, carried values, and the next time of those that repeat.
func equivalentReminders(a, b []store.Reminder) bool {
	byName := map[string]store.Reminder{}
	for _, r := range a {
		byName[withoutValues(r.Name)] = r
	}
	return len(a) == len(b) && !slices.ContainsFunc(b, func(r store.Reminder) bool {
		other := byName[withoutValues(r.Name)]
		_, spec := splitReminder(r)
		return other.Message != r.Message || !bytes.Equal(other.Data, r.Data) || spec == "" && other.At != r.At
	})
}

// hasState reports whether a live record has the state of the backup.
func (b backupRecord) hasState(ctx context.Context, l *localKind, live store.Record, elements []store.Element) bool {
	stored, err := expand(live, elements)
	switch {
	case err != nil || !live.Exists || stored.Version != b.State.Version:
		return false
	case bytes.Equal(codec.Inline(stored.Data), codec.Inline(b.State.Data)):
		return true
	case !codec.IsLegacy(b.State.Data):
		return false
	}
	now, _ := l.show(ctx, live, elements) // it may only have been encoded again
	then := b.show(ctx, l)
	return now.Version == then.Version && now.Problem == "" && then.Problem == ""
}

func (b backupRecord) show(ctx context.Context, l *localKind) StoredEntity {
	e, _ := l.show(ctx, store.Record{Exists: true, Version: b.State.Version, Data: b.State.Data}, nil)
	return e
}

// index checks that this build can read the state, and returns its index entries.
func (b backupRecord) index(ctx context.Context, l *localKind) (entries []store.IndexEntry, _ error) {
	if !b.State.Exists {
		return nil, fmt.Errorf("%w: the entity is not from place.ReadBackup", ErrInvalidState)
	}
	state, err := l.decode(ctx, b.State)
	if err == nil {
		entries, err = l.kind.d.indexEntries(state.value)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidState, err)
	}
	return entries, nil
}

func (m restoreEntity) apply(ctx context.Context, a *activation) error {
	first, receipts, err := a.checkRequest(ctx)
	if err != nil || !first || !m.compare(ctx, a.kind, a.record, a.elements).Differed {
		return err
	}
	if err := a.checkResent(receipts); err != nil {
		return err
	}
	c := codec.Capture{Data: m.Backup.State.Data}
	if m.Backup.HasTables {
		if c, err = codec.Separate(c.Data); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalidState, err)
		}
	}
	r := a.record
	r.Version, r.Data, r.Tables, r.Reminders = m.Backup.State.Version, c.Data, c.Tables, m.reminders(r, a.clock().Now())
	if r.Index, err = m.Backup.index(ctx, a.kind); err != nil {
		return err
	}
	if r.Size() > store.MaxCommit {
		return errors.New("the state is too large together with the entity's reminders: restore the reminders too")
	}
	was, _ := a.kind.show(ctx, a.record, a.elements)
	log := a.tenure.p.node.Logger().With("name", a.name, "by", m.By, "old_version", was.Version,
		"new_version", m.Backup.show(ctx, a.kind).Version, "from", "backup")
	return a.commitReplacement(ctx, r, store.Changes{Elements: c.Rows, Receipts: receipts}, log)
}
