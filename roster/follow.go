// SPDX-License-Identifier: Apache-2.0

package roster

// Every node follows the table, and each has a copy that lags by its own amount. So a copy only says which keys to
// look at. Their edits are made as in Sync: the roster is read first, then the table, and an edit of a key that has
// changed in between is a conflict.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/badrow"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Table is what [Roster.Follow] needs of a *db.Table[string, A].
type Table[A any] interface {
	Follow(ctx context.Context, fn func([]change[A]) error) error
	Fetch(ctx context.Context, keys []string) ([]change[A], error)
}

// change is identical to db.Change, whose package this one does not import.
type change[A any] = struct {
	Key     string
	Value   A
	Deleted bool
}

const (
	// auditInterval is how often a node compares the whole roster with its copy of the table, which takes no message.
	// They differ if a node has died right after an outdated edit, or the roster has lost its keys.
	auditInterval = time.Minute
	// firstRecheck is the first pause before keys that still differ are read again. It doubles up to maxRecheck.
	firstRecheck, maxRecheck = 100 * time.Millisecond, 10 * time.Second
	// editChunk is how many keys one write of a follower edits.
	editChunk = 1000
)

// Follow keeps the roster equal to a table: each row is a key, and its value the arguments. It reads the whole table
// once, and then only the rows that change. Like [Roster.Sync], it removes all other keys. Run it on every node.
//
// It waits while the database or the roster is unavailable. It logs a row that is invalid or cannot be decoded, and
// leaves its key as it is. Rows beyond the roster's limits wait for free capacity. It returns when ctx is done, the
// table is dropped or cannot be read, or the database is closed.
//
// Each node keeps a copy of the table, and compares the roster with it once a minute. That undoes an Add or a Remove.
func (r *Roster[S, A]) Follow(ctx context.Context, table Table[A]) error {
	encode := func(changes []change[A]) []tableRow {
		rows := make([]tableRow, len(changes))
		for i, c := range changes {
			rows[i].key = c.Key
			if !c.Deleted {
				rows[i].args, rows[i].invalid = r.d.encode(c.Key, reflect.ValueOf(&c.Value).Elem())
			}
		}
		return rows
	}
	f := &follower{d: &r.d, wake: make(chan struct{}, 1), rows: map[string]tableRow{}, suspects: map[string]bool{}}
	f.fetch = func(ctx context.Context, keys []string) ([]tableRow, error) {
		ctx = badrow.Skipping(ctx, func(string, error) {}) // it causes no edit, and is logged when the copy gets it
		changes, err := table.Fetch(ctx, keys)
		return encode(changes), err
	}
	err := f.run(ctx, func(ctx context.Context) error {
		var undecodable []tableRow
		ctx = badrow.Skipping(ctx, func(key string, err error) {
			undecodable = append(undecodable, tableRow{key: key, invalid: err})
		})
		return table.Follow(ctx, func(changes []change[A]) error {
			f.receive(ctx, append(encode(changes), undecodable...))
			undecodable = nil
			return nil
		})
	})
	return fmt.Errorf("roster %s: follow: %w", r.d.name, err)
}

// tableRow is a row of a followed table.
type tableRow struct {
	key     string
	args    []byte // nil if it is deleted
	invalid error
}

// follower is one call of Follow.
type follower struct {
	d     *declaration
	fetch func(ctx context.Context, keys []string) ([]tableRow, error)
	wake  chan struct{} // signaled by receive

	// mayBeFull is set after a write has failed, until all edits fit. Only then is the whole roster measured.
	mayBeFull   bool
	nextWarning time.Time // that the roster is full

	mu       sync.Mutex
	rows     map[string]tableRow // the copy
	suspects map[string]bool     // the keys in which the roster may differ from it
}

func (f *follower) run(ctx context.Context, follow func(context.Context) error) error {
	node := banyan.NodeOf(ctx)
	if node == nil {
		return banyan.ErrNoNode
	}
	following, cancel := context.WithCancelCause(ctx)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer cancel(nil)
	reader.Go(func() { cancel(follow(following)) })
	select {
	case <-f.wake: // the copy is complete
	case <-following.Done():
		return context.Cause(following)
	}
	clock := doze.Of(node)
	nextAudit, recheck := clock.Now(), firstRecheck
	for {
		var err error
		if !clock.Now().Before(nextAudit) {
			err = f.suspectAll(following)
			if err == nil {
				nextAudit = clock.Now().Add(auditInterval)
			}
		}
		equal := false
		if err == nil {
			equal, err = f.reconcile(following)
		}
		switch {
		case following.Err() != nil:
			return context.Cause(following)
		case errors.Is(err, errNotStarted):
			return err
		case err != nil && recheck == maxRecheck:
			logqueue.Of(node).Warn("roster cannot follow its table, retrying", "roster", f.d.name, "error", err)
		}
		wait, wake := nextAudit.Sub(clock.Now()), f.wake
		if err != nil {
			wake = nil // changes do not cut the backoff short
		}
		if equal {
			recheck = firstRecheck
		} else {
			wait, recheck = recheck, min(2*recheck, maxRecheck)
		}
		timer := clock.NewTimer(wait)
		select {
		case <-wake:
		case <-timer.C:
		case <-following.Done():
		}
		timer.Stop()
	}
}

// receive applies changes to the copy.
func (f *follower) receive(ctx context.Context, rows []tableRow) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, row := range rows {
		f.suspects[row.key] = true
		f.rows[row.key] = row
		if row.invalid != nil {
			logqueue.Of(banyan.NodeOf(ctx)).Error("roster skips an invalid row",
				"roster", f.d.name, "key", fmt.Sprintf("%.100s", row.key), "error", row.invalid)
		} else if row.args == nil {
			delete(f.rows, row.key)
		}
	}
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *follower) suspectAll(ctx context.Context) error {
	current, err := f.d.snapshot(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range current {
		f.suspects[key] = true
	}
	for key := range f.rows {
		f.suspects[key] = true
	}
	return err
}

// reconcile edits the keys that differ, and reports whether the roster now equals the copy. It does not if the table
// was ahead of the copy. Those keys stay suspects, because the row may return to its old value unreported.
func (f *follower) reconcile(ctx context.Context) (equal bool, err error) {
	current, err := f.differing(ctx)
	if err != nil {
		return false, err
	}
	plan := f.planEdits(current)
	if f.mayBeFull {
		plan, err = f.omitExcess(ctx, plan)
		if err != nil {
			return false, err
		}
	}
	// The edits that free capacity have writes of their own, which no limit refuses.
	growing := sort.Search(len(plan), func(i int) bool { return plan[i].grows() })
	for _, part := range [][]plannedEdit{plan[:growing], plan[growing:]} {
		for chunk := range slices.Chunk(part, editChunk) {
			if err := f.apply(ctx, chunk); err != nil {
				f.mayBeFull = true
				return false, err
			}
		}
	}
	current, err = f.differing(ctx)
	return err == nil && len(current) == 0, err
}

// plannedEdit is what an edit would add to the roster if the copy is right.
type plannedEdit struct {
	key         string
	keys, bytes int
}

func (e plannedEdit) grows() bool { return e.bytes > 0 }

// planEdits returns the edits that shrink the roster, then the other replacements, then the additions. The order is the
// same on all nodes.
func (f *follower) planEdits(current map[string][]byte) []plannedEdit {
	f.mu.Lock()
	defer f.mu.Unlock()
	plan := make([]plannedEdit, 0, len(current))
	for key, old := range current {
		e := plannedEdit{key: key}
		if old != nil {
			e.keys, e.bytes = -1, -len(key)-len(old)
		}
		if args := f.rows[key].args; args != nil {
			e.keys, e.bytes = e.keys+1, e.bytes+len(key)+len(args)
		}
		plan = append(plan, e)
	}
	rank := func(e plannedEdit) int {
		if !e.grows() {
			return 0
		}
		return 1 + e.keys
	}
	slices.SortFunc(plan, func(a, b plannedEdit) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.key, b.key)) })
	return plan
}

// omitExcess drops the edits that would take the roster over its limits. Their keys stay suspects.
func (f *follower) omitExcess(ctx context.Context, plan []plannedEdit) ([]plannedEdit, error) {
	all, err := f.d.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	count, size := 0, 0
	for key, at := range all {
		if at.args != nil {
			count, size = count+1, size+len(key)+len(at.args)
		}
	}
	var fitting []plannedEdit
	for _, e := range plan {
		tooMany, tooLarge := e.keys > 0 && count+e.keys > maxKeys, e.grows() && size+e.bytes > maxSize
		if !tooMany && !tooLarge {
			fitting = append(fitting, e)
			count, size = count+e.keys, size+e.bytes
		}
	}
	f.mayBeFull = len(fitting) < len(plan)
	node := banyan.NodeOf(ctx)
	if now := doze.Of(node).Now(); f.mayBeFull && !now.Before(f.nextWarning) {
		f.nextWarning = now.Add(auditInterval)
		logqueue.Of(node).Error("roster is full, so rows of its table wait: use several rosters, or entities",
			"roster", f.d.name, "rows", len(plan)-len(fitting), "max_keys", maxKeys, "max_bytes", maxSize)
	}
	return fitting, nil
}

// apply makes some keys equal to their rows in the table.
func (f *follower) apply(ctx context.Context, chunk []plannedEdit) error {
	keys := make([]string, len(chunk))
	for i, e := range chunk {
		keys[i] = e.key
	}
	return writeUntilApplied(ctx, f.d.writeOnOneNode, func() (edits []edit, _ error) {
		current, err := f.differingOf(ctx, keys)
		if err != nil || len(current) == 0 {
			return nil, err
		}
		rows, err := f.fetch(ctx, slices.Collect(maps.Keys(current)))
		for _, row := range rows {
			if old := current[row.key]; !f.matches(row, old) {
				edits = append(edits, edit{row.key, old, row.args})
			}
		}
		return edits, err
	})
}

// differing clears the suspects that match the copy, and returns what the roster has for the others.
func (f *follower) differing(ctx context.Context) (current map[string][]byte, err error) {
	f.mu.Lock()
	keys := slices.Collect(maps.Keys(f.suspects))
	f.mu.Unlock()
	return f.differingOf(ctx, keys)
}

// differingOf is differing for some keys.
func (f *follower) differingOf(ctx context.Context, keys []string) (current map[string][]byte, err error) {
	current, err = f.d.argsOf(ctx, keys)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, args := range current {
		if f.matches(f.rows[key], args) {
			delete(f.suspects, key)
			delete(current, key)
		}
	}
	if len(f.suspects) == 0 {
		f.suspects = map[string]bool{} // a map never shrinks
	}
	return current, nil
}

// matches reports whether a key with these arguments needs no edit.
func (f *follower) matches(row tableRow, args []byte) bool {
	if row.invalid != nil {
		return true
	}
	if row.args == nil || args == nil {
		return row.args == nil && args == nil
	}
	return f.d.same(args, row.args)
}

// argsOf returns the arguments of some keys, and nil for those that the roster does not have.
func (d *declaration) argsOf(ctx context.Context, keys []string) (map[string][]byte, error) {
	dir, err := d.directory(ctx)
	if err != nil {
		return nil, err
	}
	dir.mu.Lock()
	defer dir.mu.Unlock()
	if err := dir.awaitJoined(bounded(ctx)); err != nil {
		return nil, err
	}
	all := make(map[string][]byte, len(keys))
	for _, key := range keys {
		all[key] = dir.keys[key].args
	}
	return all, nil
}
