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

// Store keeps the states of placed processes outside the database. It does not support [ExpireAfter], [Kind.Prune],
// [Map], [Once], [Post] or [Jobs], and calls are not resent. A deleted state is saved as a State without data whose
// Version is math.MinInt32. A call of Load or Save has 5 s, whatever [StartTimeout] or the caller allows.
type Store interface {
	// Load gives what was saved last under a name, nil if nothing was, and remembers the token: from then on lower
	// ones are refused. Errors: ErrStale if it has seen a higher one.
	Load(ctx context.Context, name string, token uint64) (*State, error)
	// Save replaces what is there. It is ErrStale, and changes nothing, unless the token is the one of the last Load.
	Save(ctx context.Context, name string, token uint64, s State) error
}

// State is what is saved of a process.
type State struct {
	Version int // what its Snapshot gave; 0 for exported fields
	Data    []byte
	// Reminders of an entity: a store keeps them as they are, with the rest.
	Reminders []Reminder
}

// Snapshotter is what a state may have to be saved in a form of its own. Version is for Restore of later programs.
type Snapshotter interface {
	Snapshot() (version int, data []byte, err error)
}

// Restorer reads what is stored. It is called after the constructor, and not if nothing was saved. A state that has
// Restore but no Snapshot is saved by its fields, with version 0. Those are set before Restore is called, which
// then converts what the state no longer has: see [ReadFields].
type Restorer interface {
	Restore(version int, data []byte) error
}

// saving is when the state of a process is stored.
type saving uint8

const (
	unsaved       saving = iota
	onChange             // Saved
	transactional        // Transactional
	onTime               // SavedEvery
	onMove               // SavedOnMove
)

// gated reports whether replies wait for the commit.
func (s saving) gated() bool { return s == onChange || s == transactional }

// lazy reports whether changes are acknowledged before they are saved.
func (s saving) lazy() bool { return s == onTime || s == onMove }

// Transactional applies to [Entities], [Singleton] and [Child]. It makes each turn, the handling of one message, a
// transaction. The state is kept in the database, or in the given store.
//
// If the handler of a call returns an error, the saved fields, the reminders and the casts of the turn are rolled back.
// Otherwise replies, deferred ones included, and casts leave when the turn has been committed. The process handles its
// next message meanwhile, and one commit covers many turns. A failed commit restarts the process from the stored state.
// The constructor's state is not stored until a turn changes it. After a graceful stop, Terminate is a last turn. In
// the database, a call whose outcome is unknown is resent until its deadline, and takes effect once.
//
// A blocking call from a handler first waits for earlier turns to commit and releases the casts of this turn, so that
// order is kept. Neither these casts nor the call are rolled back. The same is true of timers, of fields that are not
// saved, and of I/O that the handler does itself.
//
// A message with the method ReadOnly() bool promises, if that returns true, not to change the state. Its turn does not
// encode the state. This holds for Saved, too. Package servicetest fails a test in which the promise is broken.
func Transactional(store ...Store) Option { return saved("Transactional", transactional, 0, store) }

// Saved applies to [Entities], [Singleton] and [Child]. It stores the state after each message that changed it, also if
// the handler returned an error: in the database, or in the given store. The reply, deferred or not, and the next
// message wait for the commit. Casts do not. The constructor's state is stored with the first message unless it is
// empty; what Terminate changes is not stored. All nodes must use the same store. New programs should prefer
// [Transactional].
func Saved(store ...Store) Option { return saved("Saved", onChange, 0, store) }

// SavedEvery applies to [Entities], [Singleton] and [Child]. It stores the state within the given time after a message
// changed it, and when the process stops gracefully, after Terminate. Replies do not wait: a crash of the process or
// its node loses the changes of that time. A failed save is retried.
func SavedEvery(most time.Duration, store ...Store) Option {
	return saved("SavedEvery", onTime, most, store)
}

// SavedOnMove applies to [Entities], [Singleton] and [Child]. It stores the state only when the process stops
// gracefully, after Terminate: for a drain, a move or sleep. A crash loses all changes since then. A failed save is
// retried; see [ErrNotSaved].
func SavedOnMove(store ...Store) Option { return saved("SavedOnMove", onMove, 0, store) }

func saved(name string, when saving, every time.Duration, stores []Store) Option {
	return option{name, func(d *declaration) { d.saving, d.saveEvery, d.stores = when, every, stores }}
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
