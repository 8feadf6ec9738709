// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/backupset"
)

// chainOf is the same for a full backup and its increments.
func chainOf(p backupset.Point) string { return cmp.Or(p.Chain, p.Name()) }

// retained reports whether a backup is younger than the retention. It divides, because the product may overflow.
func (b *backupSchedule) retained(t time.Time) bool {
	return int64(b.now().Sub(t)/b.every) < int64(b.keep)
}

// prune deletes all but the newest full backups, with their increments. With increments, a restart causes an extra full
// backup, which must not shorten the history: so what is younger than the retention stays too. The backups of a
// database that this one succeeds expire by age alone.
func (b *backupSchedule) prune(ctx context.Context) error {
	catalog, _, err := b.scan(ctx, "")
	if err != nil {
		return err
	}
	err = b.deleteChains(ctx, b.ownPoints(catalog), func(newer int, full time.Time) bool {
		return newer < b.keep || b.increments > 0 && b.retained(full)
	})
	for _, d := range catalog.Databases {
		if d.Name != b.identity.Database && b.manages(catalog, d.Name) {
			err = errors.Join(err, b.deleteChains(ctx, d.Points, func(_ int, full time.Time) bool { return b.retained(full) }))
		}
	}
	if err == nil {
		err = b.deleteMarkers(ctx, catalog)
	}
	b.unpruned = err != nil
	return err
}

// deleteChains deletes the chains of one database, except those that keep selects by the number of newer ones that
// are kept, and by the time of their full backup.
func (b *backupSchedule) deleteChains(ctx context.Context, points []backupset.Point, keep func(newer int, full time.Time) bool) (err error) {
	kept := map[string]bool{}
	for _, p := range slices.Backward(points) {
		if p.Since == 0 && keep(len(kept), p.Time) {
			kept[chainOf(p)] = true
		}
	}
	for _, p := range slices.Backward(points) { // an interrupted run leaves no increment without its base
		if kept[chainOf(p)] {
			continue
		}
		if failed := b.store.Delete(ctx, p.Name()); failed != nil {
			kept[chainOf(p)], err = true, fmt.Errorf("delete an old backup: %w", failed)
		}
	}
	return err
}

// deleteMarkers deletes the labels and retirements whose backups are gone, also if an older build has deleted those.
// before is the catalog from before this node's deletions.
func (b *backupSchedule) deleteMarkers(ctx context.Context, before *backupset.Catalog) error {
	objects, err := b.store.List(ctx, "")
	if err != nil {
		return err
	}
	catalog := b.catalog(objects)
	var spent []string
	hasLabels := map[string]bool{} // by database; without its retirement, no node would delete them
	unused := before.Orphans()
	for _, l := range catalog.Orphans() {
		hadBackup := slices.Contains(before.Labels, l) && !slices.Contains(unused, l)
		abandoned := b.now().Sub(l.Time) > b.limit()+abandonedAfter
		if b.manages(catalog, l.Database) && (hadBackup || abandoned) {
			spent = append(spent, l.Name())
		} else {
			hasLabels[l.Database] = true
		}
	}
	for _, r := range catalog.Retirements {
		if r.Successor == b.identity.Database && catalog.Database(r.Database) == nil && !hasLabels[r.Database] {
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
