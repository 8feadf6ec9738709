// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
)

// Old backups are deleted after each full backup, and after each failure to write a point:
//
//   - The schedule lists the store, and selects the expired chains. A failure does not shorten the retention.
//   - Another goroutine deletes them, because that takes a request for each increment, and new points must not wait.
//     It has a copy of the identity, and uses only the schedule's settings and the pruner.
//   - Nothing is deleted unless this node has read back a full backup that remains.

// prunePause limits how often a failure causes the whole store to be listed.
const prunePause = 5 * time.Minute

// pruner is the state of the deletion of old backups. One pass runs at a time.
type pruner struct {
	running sync.WaitGroup
	due     atomic.Bool               // another pass is needed
	busy    atomic.Bool               // a pass, or the pause after it, is under way
	began   atomic.Pointer[time.Time] // of the pass under way
	failure atomic.Pointer[string]    // of the last pass
	intact  atomic.Pointer[string]    // the name of the last full backup that this node has read back
}

// prunePlan is the work of one pass.
type prunePlan struct {
	identity dbhook.BackupIdentity
	catalog  *backupset.Catalog
	kept     []backupset.Point   // the database's full backups that remain, newest first
	expired  [][]backupset.Point // chains
}

// chainOf is the same for a full backup and its increments.
func chainOf(p backupset.Point) string { return cmp.Or(p.Chain, p.Name()) }

// retained reports whether a backup is younger than the retention. It divides, because the product may overflow.
func (b *backupSchedule) retained(t time.Time) bool {
	return int64(b.now().Sub(t)/b.every) < int64(b.keep)
}

// startPruning starts a pass if one is due and none is under way. The pass stops when ctx is done.
func (b *backupSchedule) startPruning(ctx context.Context) {
	p := &b.pruner
	if ctx.Err() != nil || p.busy.Load() || !p.due.Swap(false) {
		return
	}
	p.busy.Store(true)
	afterFailure := !b.failedAt.IsZero()
	plan, err := b.planPruning(ctx)
	p.running.Go(func() {
		defer p.busy.Store(false)
		if err == nil {
			err = b.prune(ctx, plan)
		}
		if err == nil {
			p.failure.Store(nil)
		} else if ctx.Err() == nil {
			p.due.Store(true)
			p.failure.Store(new(err.Error()))
			b.log.Error("backup failed", "error", err)
		}
		if err != nil || afterFailure {
			backoff.Sleep(ctx, min(b.every, prunePause))
		}
	})
}

// pruneFailure returns why old backups are not being deleted, or nil.
func (b *backupSchedule) pruneFailure(now time.Time) *string {
	if began := b.pruner.began.Load(); began != nil && now.Sub(*began) > b.limit() {
		return new(fmt.Sprintf("the deletion of old backups has not finished after %v", b.limit()))
	}
	return b.pruner.failure.Load()
}

// planPruning selects all but the newest full backups, with their increments. With increments, a restart causes an
// extra full backup, which must not shorten the history: so what is younger than the retention stays too. The backups
// of a database that this one succeeds expire by age alone.
func (b *backupSchedule) planPruning(ctx context.Context) (prunePlan, error) {
	catalog, busy, err := b.scan(ctx, "")
	if err != nil {
		return prunePlan{}, err
	}
	keep := b.keep
	if busy && !b.hasVerifiedNewest(catalog) { // its writer deletes it if it cannot read it back
		keep++
	}
	plan := prunePlan{identity: b.identity, catalog: catalog}
	plan.kept, plan.expired = splitChains(b.ownPoints(catalog), func(newer int, full time.Time) bool {
		return newer < keep || b.increments > 0 && b.retained(full)
	})
	for _, d := range catalog.Databases {
		if d.Name != b.identity.Database && manages(b.identity, catalog, d.Name) {
			_, expired := splitChains(d.Points, func(_ int, full time.Time) bool { return b.retained(full) })
			plan.expired = append(plan.expired, expired...)
		}
	}
	return plan, nil
}

// hasVerifiedNewest reports whether this node has read back the newest full backup of its database.
func (b *backupSchedule) hasVerifiedNewest(catalog *backupset.Catalog) bool {
	intact := b.pruner.intact.Load()
	for _, p := range slices.Backward(b.ownPoints(catalog)) {
		if p.Since == 0 {
			return intact != nil && p.Name() == *intact
		}
	}
	return false
}

// splitChains divides the points of one database. keep selects full backups by the number of newer ones that are kept,
// and by their time. The other chains are returned oldest first, so that an interrupted pass leaves the newer ones.
func splitChains(points []backupset.Point, keep func(newer int, full time.Time) bool) (kept []backupset.Point, expired [][]backupset.Point) {
	isKept := map[string]bool{}
	for _, p := range slices.Backward(points) {
		if p.Since == 0 && keep(len(kept), p.Time) {
			kept = append(kept, p)
			isKept[chainOf(p)] = true
		}
	}
	index := map[string]int{}
	for _, p := range points {
		chain := chainOf(p)
		if isKept[chain] {
			continue
		}
		if _, ok := index[chain]; !ok {
			index[chain] = len(expired)
			expired = append(expired, nil)
		}
		expired[index[chain]] = append(expired[index[chain]], p)
	}
	return kept, expired
}

func (b *backupSchedule) prune(ctx context.Context, plan prunePlan) (err error) {
	if len(plan.kept) == 0 { // the backups of a retired database are the only ones
		return nil
	}
	b.pruner.began.Store(new(time.Now()))
	defer b.pruner.began.Store(nil)
	ctx, cancel := context.WithTimeout(ctx, b.limit())
	defer cancel()
	if len(plan.expired) > 0 {
		if err := b.verifyOne(ctx, plan.kept); err != nil {
			return fmt.Errorf("old backups are not deleted: %w", err)
		}
	}
	for _, chain := range plan.expired {
		err = cmp.Or(err, b.deleteChain(ctx, chain)) // a locked object must not keep the other chains
	}
	if err != nil {
		return fmt.Errorf("delete an old backup: %w", err)
	}
	return b.deleteMarkers(ctx, plan.identity, plan.catalog)
}

// verifyOne makes sure that one of the full backups is intact. The newest may be what a failed attempt has left, or
// one that another node is still verifying.
func (b *backupSchedule) verifyOne(ctx context.Context, kept []backupset.Point) error {
	intact := b.pruner.intact.Load()
	if intact != nil && slices.ContainsFunc(kept, func(p backupset.Point) bool { return p.Name() == *intact }) {
		return nil
	}
	if err := backupset.Verify(ctx, b.store, kept[0]); err != nil {
		return err
	}
	b.pruner.intact.Store(new(kept[0].Name()))
	return nil
}

// deleteChain begins with the last point, so that an interrupted pass leaves no increment without its base.
func (b *backupSchedule) deleteChain(ctx context.Context, chain []backupset.Point) error {
	for _, p := range slices.Backward(chain) {
		if err := ctx.Err(); err != nil { // a directory ignores it
			return err
		}
		if err := b.store.Delete(ctx, p.Name()); err != nil {
			return err
		}
	}
	return nil
}

// deleteMarkers deletes the labels and retirements whose backups are gone, whatever has deleted those.
// before is the catalog from before this node's deletions.
func (b *backupSchedule) deleteMarkers(ctx context.Context, id dbhook.BackupIdentity, before *backupset.Catalog) error {
	objects, err := b.store.List(ctx, "")
	if err != nil {
		return err
	}
	catalog := b.catalog(id, objects)
	var spent []string
	hasLabels := map[string]bool{} // by database; without its retirement, no node would delete them
	unused := before.Orphans()
	for _, l := range catalog.Orphans() {
		hadBackup := slices.Contains(before.Labels, l) && !slices.Contains(unused, l)
		abandoned := b.now().Sub(l.Time) > b.limit()+abandonedAfter
		if manages(id, catalog, l.Database) && (hadBackup || abandoned) {
			spent = append(spent, l.Name())
		} else {
			hasLabels[l.Database] = true
		}
	}
	for _, r := range catalog.Retirements {
		passesOn := slices.ContainsFunc(catalog.Retirements, func(earlier backupset.Retirement) bool {
			return earlier.Successor == r.Database && earlier.Database != id.Database
		})
		if manages(id, catalog, r.Successor) && catalog.Database(r.Database) == nil && !hasLabels[r.Database] && !passesOn {
			spent = append(spent, r.Name())
		}
	}
	for _, name := range spent {
		if err := b.store.Delete(ctx, name); err != nil {
			return fmt.Errorf("delete the label of an old backup: %w", err)
		}
	}
	return nil
}
