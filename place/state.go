// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// Store is the interface for saving the states of placed processes outside Banyan's database. To use one, pass it
// to [Transactional], [Saved], [SavedEvery] or [SavedOnMove].
//
// A process with a Store cannot use [ExpireAfter], [Kind.Prune], [Map], [Once], [Post] or [Jobs], and calls to it
// are not resent. Deleting a state saves a [State] with no data and a Version of [math.MinInt32]. Each call of
// Load or Save has a timeout of five seconds, regardless of [StartTimeout] and of the caller's deadline.
type Store interface {
	// Load returns the state that was last saved under name, or nil if there is none. It must record the
	// fencing token, and reject lower tokens for that name from then on. It returns [ErrStale] if it has
	// already recorded a higher token.
	Load(ctx context.Context, name string, token uint64) (*State, error)
	// Save replaces the state that is stored under name. If token is not the one that the last Load recorded,
	// Save must change nothing and return [ErrStale].
	Save(ctx context.Context, name string, token uint64, s State) error
}

// State is the saved form of a process, as a [Store] loads and saves it.
type State struct {
	// Version is the version that the state's Snapshot method returned, or 0 if its exported fields were
	// saved.
	Version int
	// Data is the encoded state.
	Data []byte
	// Reminders are the pending reminders of an entity. A Store must save them unchanged, together with the
	// other fields.
	Reminders []Reminder
}

// Snapshotter is implemented by a state that encodes itself, instead of having its exported fields saved. Such a
// state must also implement [Restorer]. The version is stored with the data and passed to Restore, so that later
// builds can read older formats.
type Snapshotter interface {
	Snapshot() (version int, data []byte, err error)
}

// Restorer is implemented by a state that decodes or migrates its stored data. Restore is called after the
// constructor, and only if a state was saved.
//
// For a [Snapshotter], Restore receives the version and data that Snapshot returned. A state that has Restore but
// no Snapshot is saved by its fields, with version 0. Those fields are set before Restore is called, so Restore
// only needs to convert fields that the type no longer has: see [ReadFields].
type Restorer interface {
	Restore(version int, data []byte) error
}

// saving is when the state of a process is stored.
type saving uint8

const (
	unsaved       saving = iota // Unsaved
	onChange                    // Saved
	transactional               // Transactional
	onTime                      // SavedEvery
	onMove                      // SavedOnMove
)

// gated reports whether replies wait for the commit.
func (s saving) gated() bool { return s == onChange || s == transactional }

// lazy reports whether changes are acknowledged before they are saved.
func (s saving) lazy() bool { return s == onTime || s == onMove }

// Transactional saves the state of a process, and makes each turn a transaction. A turn is the handling of one
// message. It is the default for [Entities] and [Singleton], so pass it only to give them a store to use instead of
// the database, or to save the state of a [Child].
//
// If the handler of a call returns an error, the turn is rolled back: its changes to saved fields, its reminders
// and its casts are discarded. Otherwise its casts and replies, including deferred replies, are sent once the turn
// has committed. The process does not wait for the commit before it handles the next message, so one commit can
// cover many turns. If a commit fails, the process restarts from the stored state.
//
// The state that the constructor returns is not stored until a turn changes it. In a graceful stop, Terminate runs
// as the last turn. If the state is stored in the database, a call whose outcome is unknown is resent until its
// deadline, and takes effect once.
//
// To preserve message order, a blocking call from a handler first waits for earlier turns to commit, and sends the
// casts that this turn has made so far. Neither those casts nor the call can be rolled back. Nor can changes to
// fields that are not saved, or I/O that the handler performs itself. A timer that the handler starts does not fire
// before the commit. A rollback stops it, and resumes a timer that the handler has stopped.
//
// If a turn answers a deferred call and then calls the process that made it, the new call times out, because the
// reply waits for the commit. Send a cast instead.
//
// A message can promise not to change the state by having a method ReadOnly() bool that returns true. Its turn
// then skips encoding the state. This also applies to [Saved]. Package servicetest fails any test in which such a
// message changes the state.
func Transactional(store ...Store) Option { return saved("Transactional", transactional, 0, store) }

// Saved applies to [Entities], [Singleton] and [Child]. It saves the state after each message that changes it,
// even if the handler returns an error. Prefer the default, [Transactional]. The state is stored in the database,
// or in store if one is given. All nodes must use the same store.
//
// The reply, whether deferred or not, and the next message wait for the commit. Casts do not wait. The state that
// the constructor returns is saved with the first message, unless it is empty. Changes made by Terminate are not
// saved.
//
// After a crash, the callers of calls in progress get a [banyan.ProcessError], and cannot know whether their change
// was committed. A kind can change to Transactional at any time, unless a handler relies on saving changes while it
// returns an error.
func Saved(store ...Store) Option { return saved("Saved", onChange, 0, store) }

// SavedEvery applies to [Entities], [Singleton] and [Child]. It saves the state in the background, no later than
// the duration most after a message changes it. It also saves the state after Terminate when the process stops
// gracefully. The state is stored in the database, or in store if one is given.
//
// Replies do not wait for the save, so a crash of the process or its node loses the changes since the last one. A
// failed save is retried.
func SavedEvery(most time.Duration, store ...Store) Option {
	return saved("SavedEvery", onTime, most, store)
}

// SavedOnMove applies to [Entities], [Singleton] and [Child]. It saves the state only after Terminate, when the
// process stops gracefully: because its node drains, it is moved, or it is idle. The state is stored in the
// database, or in store if one is given.
//
// A crash loses all changes since the last graceful stop. A failed save is retried: see [ErrNotSaved].
func SavedOnMove(store ...Store) Option { return saved("SavedOnMove", onMove, 0, store) }

// Unsaved applies to [Entities] and [Singleton], and is the default for a [Child]. It keeps the state only in memory,
// so each start begins with the constructor's result: after a crash, a move, a deploy or [Idle]. Use it for a cache,
// or for a process that owns a connection.
//
// Turns are not rolled back, and calls are not resent. The process cannot use reminders, [Once], [Job.Add], indexes
// or logs, and cannot receive posts. A state that an earlier build has stored is neither read nor deleted.
//
// A kind can gain or lose Unsaved in a rolling update, during which each entity follows the declaration of its
// node. So rely on the state, and add posts, jobs or Once, only after all nodes save it.
func Unsaved() Option { return saved("Unsaved", unsaved, 0, nil) }

func saved(name string, when saving, every time.Duration, stores []Store) Option {
	return option{name, func(d *declaration) { d.saving, d.saveEvery, d.stores = when, every, stores }}
}

// savingOption names, for an error, what keeps a process from committing its turns in the database.
func (d *declaration) savingOption() string {
	switch d.saving {
	case unsaved:
		return "place.Unsaved"
	case onTime:
		return "place.SavedEvery"
	case onMove:
		return "place.SavedOnMove"
	}
	return "a place.Store"
}

// checkSaving refuses what cannot work.
func (d *declaration) checkSaving() error {
	switch {
	case d.saving == onTime && d.saveEvery <= 0:
		return fmt.Errorf("SavedEvery(%v): use a positive duration, or use Saved", d.saveEvery)
	case len(d.stores) > 0 && d.stores[0] == nil:
		return errors.New("the store given is nil")
	}
	return nil
}

// processSpace opens the storage of a singleton or of a child of a tree. It is nil if the state is not saved.
func (p *Placer) processSpace(ctx context.Context, d *declaration, name string) (*store.Space, error) {
	if d.saving == unsaved {
		return nil, nil
	}
	return p.store.Process(ctx, name, d.simpleStore(func(string) string { return name }))
}

// simpleStore adapts the user's Store. It returns nil for the database.
func (d *declaration) simpleStore(name func(key string) string) store.Simple {
	if len(d.stores) == 0 {
		return nil
	}
	return userStore{d.stores[0], name}
}

type userStore struct {
	store Store
	name  func(key string) string
}

// deletedVersion marks a deleted state in a Store, which has no method to remove a row.
const deletedVersion = math.MinInt32

func (s userStore) Load(ctx context.Context, key string, token uint64) (store.Record, error) {
	state, err := s.store.Load(ctx, s.name(key), token)
	if err != nil || state == nil || state.Version == deletedVersion && len(state.Data) == 0 {
		return store.Record{}, err
	}
	r := store.Record{Exists: true, Version: state.Version, Data: state.Data}
	for _, m := range state.Reminders {
		r.Reminders = append(r.Reminders, store.Reminder(m))
	}
	return r, nil
}

func (s userStore) Save(ctx context.Context, key string, token uint64, r store.Record) error {
	state := State{Version: r.Version, Data: r.Data}
	if !r.Exists {
		state = State{Version: deletedVersion}
	}
	for _, m := range r.Reminders {
		state.Reminders = append(state.Reminders, Reminder(m))
	}
	return s.store.Save(ctx, s.name(key), token, state)
}
