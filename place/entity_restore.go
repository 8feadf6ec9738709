// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // these may get fields
	banyan.RegisterCall[restoreQuery]("")
	banyan.RegisterCall[restoreEntity]("")
	banyan.RegisterType[backupRecord]("#{}")
	banyan.RegisterType[RestoreResult]("#{}")
	banyan.RegisterType[restoreReply]("#{}")
}

// RestoreOptions configures [Remote.Restore].
type RestoreOptions struct {
	// DryRun validates the backed-up state and compares it with the current one, but changes nothing. It does not
	// check [Unique] values.
	DryRun bool
	// Reminders replaces the entity's reminders with those in the backup. Overdue reminders fire immediately, even
	// if they have fired before. By default, an existing entity keeps its current reminders, and a deleted entity
	// gets back those that repeat or are not yet due. If reminders call other restored entities, pause [AllWork]
	// until all of them are restored.
	Reminders bool
}

// RestoreResult reports how an entity compared with its backup just before [Remote.Restore].
type RestoreResult struct {
	// Existed reports whether a state was stored for the key.
	Existed bool
	// Differed reports whether the entity differed from the backup. If it is false, there was nothing to restore.
	Differed bool
	// OtherReminders reports whether the entity's reminders after the restore differ from those in the backup.
	OtherReminders bool
	// Caveats describes, for display, how the result for this entity differs from a restore of the whole cluster.
	// It may be empty.
	Caveats string
}

// restoreReply has the fields of RestoreResult, which is the reply of earlier releases.
type restoreReply struct {
	Existed, Differed, OtherReminders bool

	Caveats    []string
	LogMissing bool
}

// Restore replaces the state of an entity with its state in a backup, or recreates the entity if it was deleted. e
// must come from [ReadBackup]. The replacement is unconditional, like [Remote.Set] with [AnyVersion]. It preserves
// the stored form, including fields that the running build does not know. [ExpireAfter] counts from the time of the
// restore.
//
// A restore affects the entity's other data as follows:
//
//   - The calls that it undoes lose their stored replies. A repeat with the same [Once] key, or from the same
//     reminder, takes effect again. Its calls and posts do so only in the entities that were restored too.
//   - Log entries that were deleted with the entity are restored, up to 64 MiB, and are not delivered to consumers
//     again. Later log entries are kept.
//   - Pending posts and jobs are unchanged. A post or job that has run or was canceled since the backup is not
//     restored, even if the restored state expects it.
//
// Restore returns [ErrInvalidState] if the running build cannot read the state, [ErrTaken] if another entity holds
// one of its [Unique] values, and [ErrProtected] for the built-in kinds that hold jobs and workflow runs.
func (r Remote) Restore(ctx context.Context, e BackupEntity, o RestoreOptions) (RestoreResult, error) {
	m := restoreQuery{e.Kind, o.DryRun, restoreEntity{Key: e.Key, Backup: e.record, Reminders: o.Reminders}}
	reply, err := atMostOnce(ctx, receiverName(e.Kind, e.Key), reflect.ValueOf(m), func() (restoreReply, error) {
		m.Restore.By, m.Restore.Stamp = requester(ctx)
		return banyan.Call(ctx, r.at, m)
	})
	if reply.LogMissing && e.omittedEntries > 0 {
		reply.Caveats = append(reply.Caveats, fmt.Sprintf("%d log entries are not restored, because the log exceeds 64 MiB", e.omittedEntries))
	}
	if reply.LogMissing && !o.DryRun && err == nil {
		var caveat string
		caveat, err = r.restoreLog(ctx, e)
		if caveat != "" {
			reply.Caveats = append(reply.Caveats, caveat)
		}
	}
	if reply.Differed && checkReplaceable(e.Kind) == nil {
		reply.Caveats = append(reply.Caveats, placehook.OutboxCaveat)
	}
	differed := reply.Differed || reply.LogMissing
	return RestoreResult{reply.Existed, differed, reply.OtherReminders, strings.Join(reply.Caveats, "; ")}, ops.NotStarted(err)
}

type restoreQuery struct {
	Kind    string
	DryRun  bool
	Restore restoreEntity
}

func (m restoreQuery) Call(s *remoteServer, self *banyan.Self) (restoreReply, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (reply restoreReply, _ error) {
		key := m.Restore.Key
		if err := checkKey(m.Kind, key); err != nil {
			return reply, err
		}
		protected := checkReplaceable(m.Kind)
		if protected != nil && !m.DryRun { // "banyan backup diff" is a dry run
			return reply, protected
		}
		live, elements, err := l.record(ctx, key)
		if err != nil {
			return reply, err
		}
		reply, err = m.Restore.describe(ctx, l, live, elements)
		if err == nil && reply.Differed {
			_, err = m.Restore.Backup.index(ctx, l) // before the entity is stopped for nothing
		}
		if protected != nil {
			reply.Caveats = []string{"a restore is " + protected.Error()}
		}
		if err == nil && !m.DryRun && (reply.Differed || l.kind.d.saving.lazy()) { // it may have unsaved changes
			_, err = callShard(ctx, l.shardOf(key), m.Restore, banyan.Timeout(leaveTime))
			if err == nil && !reply.LogMissing {
				reply.LogMissing, err = l.lostLogMeanwhile(ctx, key, m.Restore.Backup.LogEnds)
			}
		}
		return reply, err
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

// compare reports whether a restore changes the record, and whether it changes which calls have receipts.
func (m restoreEntity) compare(ctx context.Context, l *localKind, live store.Record, elements []store.Element) (differs, undoesCalls bool, err error) {
	sameState := m.Backup.hasState(ctx, l, live, elements)
	if !sameState || live.Changed != m.Backup.Changed { // later changes may have canceled each other out
		err = l.space.RestoredReceipts(ctx, m.Key, m.Backup.Receipts, func([]store.Receipt) (bool, error) {
			undoesCalls = true
			return false, nil
		})
	}
	otherReminders := m.Reminders && !equivalentReminders(live.Reminders, m.Backup.Reminders)
	return !sameState || otherReminders || undoesCalls, undoesCalls, err
}

// describe returns what a restore would do.
func (m restoreEntity) describe(ctx context.Context, l *localKind, live store.Record, elements []store.Element) (restoreReply, error) {
	now := l.p.clock.Now()
	after := m.reminders(live, now)
	reply := restoreReply{Existed: live.Exists, OtherReminders: !equivalentReminders(after, m.Backup.Reminders)}
	differs, undoesCalls, err := m.compare(ctx, l, live, elements)
	if err != nil {
		return reply, err
	}
	missing, laterEntries, err := l.compareLogs(ctx, m.Key, m.Backup.LogEnds)
	reply.Differed, reply.LogMissing = differs, missing
	if err != nil || !differs {
		return reply, err
	}
	say := func(applies bool, caveat string, names ...string) {
		if applies && len(names) > 0 {
			caveat += fmt.Sprintf(": %.500s", strings.Join(names, ", "))
		}
		if applies {
			reply.Caveats = append(reply.Caveats, caveat)
		}
	}
	again, lost := lacking(after, live.Reminders), lacking(m.Backup.Reminders, after)
	say(m.Reminders && len(again) > 0, "reminders that have fired since the backup fire again, and their jobs run again", again...)
	forgotten := lacking(dueBefore(after, now.Add(-l.kind.d.remembersReminders())), live.Reminders)
	say(m.Reminders && len(forgotten) > 0, "reminders are older than the receipts of their calls and posts, "+
		"which take effect twice in keys that are not restored", forgotten...)
	say(!m.Reminders && len(lost) > 0, "reminders that have fired or changed since the backup do not fire again", lost...)
	replaced := lacking(live.Reminders, after)
	say(len(replaced) > 0, "reminders that were set since the backup are dropped", replaced...)
	say(undoesCalls, "calls and posts since the backup take effect again if they are repeated, and their jobs run again")
	say(!m.Backup.Receipts.Known, "calls since the backup keep their stored replies, and repeated posts are dropped")
	say(laterEntries, "the log keeps the entries since the backup")
	return reply, nil
}

// remembersReminders returns how long receivers recognize the calls and posts of a reminder's turn, at least.
func (d *declaration) remembersReminders() time.Duration {
	return max(d.retention, calltrail.Retention)
}

func dueBefore(list []store.Reminder, t time.Time) []store.Reminder {
	return slices.DeleteFunc(slices.Clone(list), func(r store.Reminder) bool { return r.At >= t.UnixMicro() })
}

// lacking returns the quoted names of the reminders of a list that another does not have with the same time.
func lacking(list, other []store.Reminder) (names []string) {
	times := map[string]int64{}
	for _, r := range other {
		times[withoutValues(r.Name)] = r.At
	}
	for _, r := range list {
		if name, _ := splitReminder(r); times[withoutValues(r.Name)] != r.At {
			names = append(names, strconv.Quote(name))
		}
	}
	return names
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
		entries, err = l.indexEntries(state.value)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidState, err)
	}
	return entries, nil
}

func (m restoreEntity) apply(ctx context.Context, a *activation) error {
	first, receipts, err := a.start.checkRequest(ctx)
	if err != nil || !first {
		return err
	}
	differs, undoesCalls, err := m.compare(ctx, a.kind, *a.record, a.start.elements)
	if err != nil || !differs {
		return err
	}
	if err := a.start.checkResent(receipts); err != nil {
		return err
	}
	c := codec.Capture{Data: m.Backup.State.Data}
	if m.Backup.HasTables {
		c, err = codec.Separate(c.Data)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrInvalidState, err)
		}
	}
	r := *a.record
	r.Reminders = m.reminders(r, a.clock().Now())
	r.Version = m.Backup.State.Version
	r.Data = c.Data
	r.Tables = c.Tables
	r.Index, err = m.Backup.index(ctx, a.kind)
	if err != nil {
		return err
	}
	if r.Size() > store.MaxCommit {
		return errors.New("the state is too large together with the entity's reminders: restore the reminders too")
	}
	was, _ := a.kind.show(ctx, *a.record, a.start.elements)
	log := logqueue.Of(a.tenure.p.node).With("name", a.name, "by", m.By, "old_version", was.Version,
		"new_version", m.Backup.show(ctx, a.kind).Version, "from", "backup")
	if m.Reminders { // a pause for this restore must apply before they fire
		if err := a.tenure.p.office.pauses.confirm(ctx, placehook.RemindersOf+a.d.name); err != nil {
			return err
		}
	}
	r.Restored, r.Unentered = a.clock().Now().UnixMicro(), m.Backup.Unentered
	return a.start.commitReplacement(ctx, r, log, func() (store.Changes, error) {
		changes := store.Changes{Elements: c.Rows, Receipts: receipts}
		if !undoesCalls {
			return changes, nil
		}
		return m.restoreReceipts(ctx, a, changes, store.MaxCommit-r.Size()-a.entry.Size(changes))
	})
}

// restoreReceipts adds the receipts that the restore changes to its commit, which has so much space left. Those that do
// not fit commit first, because a resent request stops at the receipt of the last commit.
func (m restoreEntity) restoreReceipts(ctx context.Context, a *activation, changes store.Changes, space int) (store.Changes, error) {
	err := a.kind.space.RestoredReceipts(ctx, m.Key, m.Backup.Receipts, func(writes []store.Receipt) (bool, error) {
		size := a.entry.Size(store.Changes{Receipts: writes})
		if size > space {
			return true, a.entry.PutReceipts(ctx, writes)
		}
		space -= size
		changes.Receipts = append(changes.Receipts, writes...)
		return true, nil
	})
	if err != nil {
		return changes, fmt.Errorf("place: %s: the state is not restored, and calls since the backup may have lost their replies; "+
			"repeat the restore: %w", a.name, err)
	}
	return changes, nil
}
