// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A field that the stored data lacks keeps the value that the constructor has set. Readers run no constructor, and the
// next start may set another value. So a process commits these defaults before it handles a message. That commit is no
// change of the state: it does not postpone the expiry, and none of the constructor's work goes with it.
//
// A zero is committed too, because a random default may be zero by chance. The exception is data that a write would
// make useless to earlier builds: it has dropped fields, or is in an earlier format. If that reads the same without the
// constructor, it stays, and the record only gets the entry localKind.checked.

// commitDefaults is called when the state has been restored. It reports whether it has replaced the stored data.
func (a *activation) commitDefaults() (replaced bool, _ error) {
	fields, ok := a.saved.(*fieldState)
	r := *a.record
	if !ok || a.purpose == forPrune || a.kind.isBuiltIn() || r.Version != 0 || !fields.Lacks(r.Data) {
		return false, nil
	}
	replaced = !fields.drops && !codec.IsLegacy(r.Data) || !a.readsAlike()
	if !replaced && !a.kind.lacksDefaults(r) {
		return false, nil
	}
	var err error
	r.Index, err = a.kind.indexEntries(a.state)
	if err != nil {
		a.reportUnindexed(err)
		return false, a.withoutDefaults(err)
	}
	var changes store.Changes
	if replaced {
		to := a.target()
		to.Limit -= store.RemindersSize(r.Reminders) // they have not been merged yet
		c, _, err := fields.capture(to, true)
		if err != nil && !fields.rollBack() {
			return false, unsavable(err)
		} else if err != nil {
			return false, a.withoutDefaults(unsavable(err))
		}
		r.Data, r.Tables, changes.Elements = c.Data, c.Tables, c.Rows
	}
	r.Index = append(r.Index, a.foreignValues()...)
	if a.kind.lacksDefaults(r) {
		r.Index = append(r.Index, store.IndexEntry{Index: a.kind.checked})
	}
	return replaced, a.commitAtStart(&r, changes)
}

// withoutDefaults returns the error of a start that cannot commit them. A message may still correct the state, and its
// turn fails with the same cause unless it does.
func (a *activation) withoutDefaults(cause error) error {
	if a.purpose == forDefaults {
		return cause
	}
	return nil
}

// readsAlike reports whether the stored data gives the restored state also without the constructor.
func (a *activation) readsAlike() bool {
	t := reflect.TypeOf(a.state)
	wait := func(f func(context.Context) error) error { return aside(a.self, f) }
	plain, err := a.format.open(reflect.New(t.Elem()).Convert(t).Interface(), wait)
	if err != nil {
		return false
	}
	if _, err := loadState(plain, *a.record, a.start.elements); err != nil || plain.begin() != nil {
		return false
	}
	read, _ := plain.fingerprint() // begin has encoded both
	restored, _ := a.saved.fingerprint()
	return bytes.Equal(read, restored)
}

// commitAtStart commits r apart from the constructor's turn, and waits for that.
func (a *activation) commitAtStart(r *store.Record, changes store.Changes) error {
	defer a.settleClaims()
	if old := a.record.Index; len(newValues(old, r.Index)) > 0 {
		claim := func(ctx context.Context) error { return a.claimValues(ctx, old, slices.Clone(r.Index), true) }
		if err := aside(a.self, claim); err != nil {
			return fmt.Errorf("store the defaults of new fields: %w", err)
		}
	}
	a.mu.Lock()
	a.record = r
	a.commit(r, changes, false, nil)
	a.mu.Unlock()
	a.advance()
	return a.drain()
}
