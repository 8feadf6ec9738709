// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // these may get fields
	banyan.RegisterCall[setQuery]("")
	banyan.RegisterCall[replaceEntity]("")
	banyan.RegisterError("place.changed", ErrChanged)
	banyan.RegisterError("place.invalid_state", ErrInvalidState)
}

// State returns the committed state of an entity as JSON, together with its reminders. It starts the entity only if
// [Kind.Peek] would. If nothing is stored for the key, the result has an empty Version.
//
// The node of r must declare the kind, and the kind must be readable by [Kind.Peek].
func (r Remote) State(ctx context.Context, kind, key string) (StoredEntity, error) {
	return r.ops.State(ctx, kind, key)
}

func (s *remoteServer) Stored(self *banyan.Self, kind, key string, withOutbox bool) (StoredEntity, error) {
	return answerFor(s, self, kind, func(ctx context.Context, l *localKind) (e StoredEntity, err error) {
		if err := checkKey(kind, key); err != nil {
			return e, err
		}
		r, elements, err := l.recordForOperator(ctx, key)
		if err != nil {
			return e, err
		}
		e, _ = l.show(ctx, r, elements)
		e.Reminders = showReminders(r.Reminders)
		if !withOutbox {
			return e, nil
		}
		items, err := l.space.Outbox(ctx, key, ops.MaxOutbox)
		for _, i := range items {
			item := Scheduled{Name: i.Name, JSON: shortJSON(i.Data), Due: micro(i.Due)}
			if i.To != "" {
				item.Name, item.Message = receiverName(i.To, i.Key), i.Name
			}
			e.Outbox = append(e.Outbox, item)
		}
		return e, err
	})
}

func showReminders(reminders []store.Reminder) (list []Scheduled) {
	for _, r := range reminders {
		name := strings.Replace(withoutValues(r.Name), scheduleMark, ", ", 1)
		list = append(list, Scheduled{Name: name, Message: r.Message, JSON: shortJSON(r.Data), Due: micro(r.At)})
	}
	return list
}

func shortJSON(data []byte) string { return fmt.Sprintf("%.4096s", codec.JSON(data)) }

// show returns the state of a record as JSON, and decoded if that is possible.
func (l *localKind) show(ctx context.Context, r store.Record, elements []store.Element) (StoredEntity, *decodedState) {
	if !r.Exists {
		return StoredEntity{}, nil
	}
	e := StoredEntity{Changed: micro(r.Changed)}
	stored, err := expand(r, elements)
	var state decodedState
	if err == nil {
		state, err = l.decode(ctx, stored)
	}
	if err == nil {
		e.JSON, err = state.toJSON(stored)
	}
	if err != nil {
		e.JSON = codec.JSON(stored.Data)
		if e.JSON == nil {
			e.JSON = snapshotJSON(r.Version, r.Data)
		}
		e.Version, e.Problem = versionOf(e.JSON), err.Error()
		return e, nil
	}
	e.Version, e.Problem = versionOf(e.JSON), state.inexact(l.lacksDefaults(r))
	return e, &state
}

// versionOf is a hash of the state, so setting a state again after an unknown outcome is recognized.
func versionOf(json []byte) string {
	sum := sha256.Sum256(json)
	return hex.EncodeToString(sum[:8])
}

// AnyVersion is the version that makes [Remote.Set] replace a state unconditionally.
const AnyVersion = "*"

// Set replaces the state of an entity with the given JSON if the stored state has the given version, and returns
// the new version. Pass the Version from [Remote.State], "" to require that the key does not exist, or [AnyVersion].
// If the stored state already equals the new one, Set succeeds without writing.
//
// The node that holds the key checks the JSON against the state type, stops the entity between two turns, commits
// the state with its index entries, and logs the change. The entity keeps its reminders, its pending posts and
// jobs, and its stored replies. If Set moves a state machine to another state, its state and event timeouts are
// canceled.
//
// Set returns [ErrInvalidState] if the JSON is not a valid state, [ErrChanged] if the version does not match, and
// [ErrProtected] for the built-in kinds that hold jobs and workflow runs.
func (r Remote) Set(ctx context.Context, kind, key string, json []byte, version string) (string, error) {
	m := setQuery{kind, replaceEntity{Key: key, JSON: json, Version: version}}
	version, err := atMostOnce(ctx, receiverName(kind, key), reflect.ValueOf(m), func() (string, error) {
		m.Replace.By, m.Replace.Stamp = requester(ctx)
		return banyan.Call(ctx, r.at, m)
	})
	return version, ops.NotStarted(err)
}

// requester returns the calling node, and the stamp of a request that may be repeated.
func requester(ctx context.Context) (by banyan.Atom, encoded []byte) {
	if n := banyan.NodeOf(ctx); n != nil {
		by = n.Name()
	}
	if attempt := turn.AttemptOf(ctx); attempt.ID != 0 {
		deadline, _ := ctx.Deadline()
		s := stamp{sort: stampNumbered, caller: attempt.ID, resent: attempt.Resent, ttl: max(time.Until(deadline), 0) + clockSkew}
		encoded = []byte(s.encode())
	}
	return by, encoded
}

type setQuery struct {
	Kind    string
	Replace replaceEntity
}

func (m setQuery) Call(s *remoteServer, self *banyan.Self) (string, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (string, error) {
		if err := errors.Join(checkReplaceable(m.Kind), l.kind.d.checkReadable(), checkKey(m.Kind, m.Replace.Key)); err != nil {
			return "", err
		}
		_, json, err := l.parse(ctx, m.Replace.JSON) // before the entity is stopped for nothing
		needed := true
		if err == nil {
			if r, elements, failed := l.record(ctx, m.Replace.Key); failed == nil { // likewise; the holder decides again
				was, old := l.show(ctx, r, elements)
				needed, err = m.Replace.compare(l.kind.entityName(m.Replace.Key), was, old != nil && bytes.Equal(was.JSON, json))
			}
		}
		if err == nil && needed {
			_, err = callShard(ctx, l.shardOf(m.Replace.Key), m.Replace, banyan.Timeout(leaveTime))
		}
		return versionOf(json), err
	})
}

// parse returns the state that JSON describes, and the JSON that Get would return for it.
func (l *localKind) parse(ctx context.Context, json []byte) (state decodedState, canonical []byte, err error) {
	state, err = l.decode(ctx, storedState{})
	if err != nil {
		return state, nil, err
	}
	stored, err := state.fromJSON(json)
	if err == nil {
		canonical, err = state.toJSON(stored)
	}
	if err == nil {
		_, err = l.kind.d.indexEntries(state.value)
	}
	if err != nil {
		return state, nil, fmt.Errorf("%w: %w", ErrInvalidState, err)
	}
	return state, canonical, nil
}

// replaceEntity asks a shard to set the state of a key.
type replaceEntity struct {
	Key     string
	JSON    []byte
	Version string
	By      banyan.Atom
	Stamp   []byte // of a request that may be repeated
}

func (m replaceEntity) Call(s *shard, _ *banyan.Self) (bool, error) {
	return false, s.queueStamped(m.Key, m.Stamp, deletion{purpose: forReplace, replacement: m})
}

// compare reports whether the stored state is to be replaced. equal says that it is the new one already.
func (m replaceEntity) compare(name string, stored StoredEntity, equal bool) (needed bool, err error) {
	switch {
	case equal || m.Version == AnyVersion || m.Version == stored.Version:
		return !equal, nil
	case stored.Version == "":
		return false, fmt.Errorf("%w: %s does not exist", ErrChanged, name)
	case m.Version == "":
		return false, fmt.Errorf("%w: %s exists, with version %s", ErrChanged, name, stored.Version)
	}
	return false, fmt.Errorf("%w: %s has version %s, not %s", ErrChanged, name, stored.Version, m.Version)
}

// replacer commits a new state in place of the loaded one, while there is no process.
type replacer interface {
	apply(context.Context, *activation) error
}

func (m replaceEntity) apply(ctx context.Context, a *activation) error {
	next, json, err := a.kind.parse(ctx, m.JSON)
	if err != nil {
		return err
	}
	first, receipts, err := a.start.checkRequest(ctx)
	if err != nil || !first {
		return err
	}
	was, old := a.kind.show(ctx, *a.record, a.start.elements)
	if needed, err := m.compare(a.name, was, old != nil && bytes.Equal(was.JSON, json)); err != nil || !needed {
		return err
	}
	if err := a.start.checkResent(receipts); err != nil && m.Version == AnyVersion {
		return err
	}
	a.setReminders(remindersAfterEdit(a.record.Reminders, old, next))
	state := next
	if _, fields := next.saved.(*fieldState); fields && old != nil { // its tracker keeps the fields of other builds
		state = *old
	}
	err = state.saved.begin()
	if err != nil {
		return unsavable(err)
	}
	reflect.ValueOf(state.value).Elem().Set(reflect.ValueOf(next.value).Elem())
	c, _, err := state.saved.capture(a.target(), true)
	if err != nil {
		return unsavable(err)
	}
	r := *a.record
	r.Reminders = a.reminders.all()
	r.Version, r.Data, r.Tables = c.version, c.Data, c.Tables
	r.Index, err = a.kind.indexEntries(state.value)
	if err != nil {
		return err
	}
	log := logqueue.Of(a.tenure.p.node).With("name", a.name, "by", m.By, "old_version", was.Version, "new_version", versionOf(json))
	changes := func() (store.Changes, error) { return store.Changes{Elements: c.Rows, Receipts: receipts}, nil }
	err = a.start.commitReplacement(ctx, r, log, changes)
	if errors.Is(err, ErrTaken) {
		return fmt.Errorf("%w: %w", ErrInvalidState, err)
	}
	return err
}

// checkResent refuses a repeated request that leaves no receipt.
func (st *startup) checkResent(receipts []store.Receipt) error {
	a := st.a
	if receipts == nil && st.request != nil && st.request.resent {
		return fmt.Errorf("place: %s: an earlier attempt may have set the state, and it may have changed since; check it, and "+
			"repeat the request", a.name)
	}
	return nil
}

// commitReplacement claims the unique values of r, and then saves it with the changes that prepare returns.
func (st *startup) commitReplacement(ctx context.Context, r store.Record, log *slog.Logger, prepare func() (store.Changes, error)) error {
	a := st.a
	r.Exists, r.Changed = true, a.clock().Now().UnixMicro()
	defer a.settleClaims()
	if err := a.claimValues(ctx, a.record.Index, r.Index, false); err != nil {
		return err
	}
	changes, err := prepare()
	if err != nil {
		return err
	}
	if err := st.saveWithoutProcess(r, changes); err != nil {
		log.Warn("entity state may have been set by an operator", "error", err)
		return fmt.Errorf("place: %s: the state may or may not have been set; repeat the request: %w", a.name, err)
	}
	log.Info("entity state set by an operator")
	return nil
}
