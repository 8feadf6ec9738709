// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/sysmon"
)

// Several databases may use one location, by mistake or after a restore. These rules keep them apart:
//
//   - Each has a name, and a restore makes a new one. A schedule counts and deletes only the backups of its own name,
//     and deletes those of a database that an operator has retired in its favor.
//   - Before each full backup, a node commits the time as a claim, and then writes a label. So a label that is later
//     than the claim is from a twin: a copy that has the same name, as when its disks were cloned.
//   - A database that finds a twin takes a new name. It may be the original, so the alarm needs an operator.

const (
	foreignBackups   sysmon.Kind = "backups of another database"
	twoBackupWriters sysmon.Kind = "two databases write backups"
)

// backupCluster is what a schedule needs of its cluster.
type backupCluster interface {
	// updateIdentity applies change in a transaction, and returns the result. change may run several times.
	updateIdentity(ctx context.Context, change func(*dbhook.BackupIdentity)) (dbhook.BackupIdentity, error)
}

// serviceCluster is the backupCluster of a running service.
type serviceCluster struct{ db *db.DB }

func (s serviceCluster) updateIdentity(ctx context.Context, change func(*dbhook.BackupIdentity)) (dbhook.BackupIdentity, error) {
	return dbHooks.UpdateBackupIdentity(ctx, s.db, change)
}

// updateIdentity applies a change, which may be nil, and names a database that has no name yet.
func (b *backupSchedule) updateIdentity(ctx context.Context, change func(*dbhook.BackupIdentity)) error {
	id, err := b.cluster.updateIdentity(ctx, func(id *dbhook.BackupIdentity) {
		if id.Database == "" {
			id.Database = backupset.RandomName()
		}
		if change != nil {
			change(id)
		}
	})
	if err != nil {
		return fmt.Errorf("update the identity of the database: %w", err)
	}
	if id.Database != b.identity.Database {
		b.log.Info("backups are scheduled", "database", id.Database, "parent", id.Parent)
		b.base, b.last = backupset.Point{}, backupset.Point{}
	}
	b.identity = id
	return nil
}

// survey lists at least the objects whose names sort after the given one. It checks them for other databases.
func (b *backupSchedule) survey(ctx context.Context, after string) ([]backup.Object, *backupset.Catalog, error) {
	if b.identity.Database == "" {
		if err := b.updateIdentity(ctx, nil); err != nil {
			return nil, nil, err
		}
	}
	if b.shared.Load() != nil { // the alarm lasts until all are gone
		after = ""
	}
	objects, err := b.store.List(ctx, after)
	if err != nil {
		return nil, nil, err
	}
	catalog := b.catalog(b.identity, objects)
	if len(b.others(catalog)) > 0 || unclaimedLabel(catalog, b.identity) != "" {
		if after != "" { // an older object may explain them
			return b.survey(ctx, "")
		}
		name := b.identity.Database
		if err := b.leaveTwin(ctx, catalog); err != nil {
			return nil, nil, err
		}
		if b.identity.Database != name {
			catalog = b.catalog(b.identity, objects)
		}
	}
	b.noteOthers(catalog)
	return objects, catalog, nil
}

// catalog sorts objects as the database with the given identity sees them.
func (b *backupSchedule) catalog(id dbhook.BackupIdentity, objects []backup.Object) *backupset.Catalog {
	if id.Parent != "" {
		return backupset.NewCatalog(objects, b.service, "")
	}
	return backupset.NewCatalog(objects, b.service, id.Database)
}

// others returns the other databases, except for those that this one succeeds.
func (b *backupSchedule) others(c *backupset.Catalog) []*backupset.Database {
	return slices.DeleteFunc(slices.Clone(c.Databases), func(d *backupset.Database) bool { return manages(b.identity, c, d.Name) })
}

// manages reports whether the database with the given identity may delete the objects of a database.
func manages(id dbhook.BackupIdentity, c *backupset.Catalog, database string) bool {
	return database == id.Database || slices.Contains(c.Successors(database), id.Database)
}

// unclaimedLabel returns the name of a label that the database has not claimed, or "".
func unclaimedLabel(c *backupset.Catalog, id dbhook.BackupIdentity) string {
	for _, l := range c.Labels {
		if l.Database == id.Database && l.Time.After(id.Claimed) {
			return l.Name()
		}
	}
	return ""
}

// leaveTwin reads the identity again, and takes a new name if the catalog shows a twin. The catalog must have been
// listed before, so that the identity has the claims of all its labels that other nodes have written.
func (b *backupSchedule) leaveTwin(ctx context.Context, c *backupset.Catalog) error {
	evidence := ""
	err := b.updateIdentity(ctx, func(id *dbhook.BackupIdentity) {
		evidence = unclaimedLabel(c, *id)
		if evidence != "" {
			*id = dbhook.BackupIdentity{Database: backupset.RandomName(), Parent: id.Database}
		}
	})
	if err == nil && evidence != "" {
		b.log.Warn("another cluster has written backups under this database's name, taking a new one",
			"file", evidence, "database", b.identity.Database, "parent", b.identity.Parent)
	}
	return err
}

// noteOthers updates the alarm about other databases, and whether their backups have the uncompressed names.
func (b *backupSchedule) noteOthers(c *backupset.Catalog) {
	uncompressed := func(p backupset.Point) bool { return p.Chain == "" }
	own := c.PointsOf(b.identity.Database)
	var alarm *sysmon.Reading
	taken := false
	for _, d := range b.others(c) {
		taken = taken || slices.ContainsFunc(d.Points, uncompressed)
		newest := d.Newest().Time
		if len(own) > 0 && newest.After(own[0].Time) && b.now().Sub(newest) < b.overdue() {
			alarm = b.sharingAlarm(twoBackupWriters, d, "also writes backups here", true)
		} else if alarm == nil || alarm.Kind == foreignBackups && d.Name == b.identity.Parent {
			// Retiring the parent also passes on the databases that it has succeeded.
			alarm = b.sharingAlarm(foreignBackups, d, "has backups here, which will not be deleted", len(own) > 0)
		}
	}
	b.namesTaken = taken && !slices.ContainsFunc(own, uncompressed)
	b.shared.Store(alarm)
}

func (b *backupSchedule) sharingAlarm(kind sysmon.Kind, other *backupset.Database, what string, backedUp bool) *sysmon.Reading {
	self := &backupset.Database{Name: b.identity.Database, Parent: b.identity.Parent}
	retire := fmt.Sprintf("run: banyan backup retire %q %s --successor %s", b.location, other.Name, self.Name)
	if !backedUp { // the command refuses a successor without backups
		retire = "wait for this cluster's first backup. This alarm then shows the command that retires the other."
	}
	return &sysmon.Reading{Kind: kind, On: "database", Over: true,
		Text: fmt.Sprintf("this is %v, and %v %s; its newest is %s", self, other, what, other.Newest().Name()),
		Advice: "Stop a test copy, and give it its own -backup-dir. If this cluster was started empty by mistake, restore it. " +
			"If this cluster is production, and the other database is gone for good, " + retire}
}

// claim records that this database is about to write a label with the given time.
func (b *backupSchedule) claim(ctx context.Context, t time.Time) error {
	return b.updateIdentity(ctx, func(id *dbhook.BackupIdentity) {
		if t.After(id.Claimed) {
			id.Claimed = t
		}
	})
}

// dropLabel deletes the label of a failed backup, unless that has been stored all the same.
func (b *backupSchedule) dropLabel(ctx context.Context, l backupset.Label) {
	objects, err := b.store.List(ctx, l.Name())
	if err != nil {
		return // prune deletes it
	}
	stored := slices.ContainsFunc(backupset.PointsOf(objects, b.service), func(p backupset.Point) bool { return p.Time.Equal(l.Time) })
	if !stored {
		_ = b.store.Delete(ctx, l.Name()) // prune tries again
	}
}
