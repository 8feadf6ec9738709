// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/sysmon"
)

// fakeCluster is a backupCluster without a database.
type fakeCluster struct {
	mu       sync.Mutex
	identity dbhook.BackupIdentity
}

func (c *fakeCluster) updateIdentity(_ context.Context, change func(*dbhook.BackupIdentity)) (dbhook.BackupIdentity, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.identity)
	return c.identity, nil
}

func (c *fakeCluster) id() dbhook.BackupIdentity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity
}

// backupMode is a choice of -backup-dir and -backup-increments.
type backupMode struct {
	name       string
	compress   bool
	increments time.Duration
}

var backupModes = []backupMode{{"directory", false, 0}, {"URL", true, 0}, {"increments", true, 10 * time.Minute}}

// sharedStore is a location that several clusters use, in virtual time. Each keeps two hourly backups.
type sharedStore struct {
	t     *testing.T
	mode  backupMode
	store memoryStore
	// onDelete, unless it is nil, is called before a cluster deletes a point.
	onDelete func(by *backupSite, name string)
}

func inEachMode(t *testing.T, test func(*sharedStore)) {
	for _, mode := range backupModes {
		t.Run(mode.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(&sharedStore{t: t, mode: mode}) })
		})
	}
}

// backupSite is a cluster of two nodes. Its backups have one table, which is named after it.
type backupSite struct {
	fakeCluster
	*sharedStore
	name  string
	nodes []*backupSchedule // empty while it is stopped
	stop  func()
}

func (l *sharedStore) start(name string, id dbhook.BackupIdentity) *backupSite {
	s := &backupSite{sharedStore: l, name: name}
	s.identity = id
	s.restart()
	return s
}

// restored starts a cluster with the identity that db.DB.Restore gives.
func (s *backupSite) restored(name string) *backupSite {
	return s.start(name, dbhook.BackupIdentity{Parent: s.id().Database})
}

func (s *backupSite) restart() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	for range 2 {
		b := &backupSchedule{store: siteStore{&s.store, s}, cluster: &s.fakeCluster, location: "backups", service: "shop", every: time.Hour,
			increments: s.mode.increments, compress: s.mode.compress, keep: 2, chain: s, found: func(time.Time) {},
			log: slog.New(slog.DiscardHandler), now: time.Now}
		s.nodes = append(s.nodes, b)
		running.Go(func() { b.run(ctx) })
	}
	s.stop = func() {
		cancel()
		running.Wait()
		s.nodes = nil
	}
}

// Next implements dbhook.BackupChain.
func (s *backupSite) Next(_ context.Context, full bool, save func(func(io.Writer) error) error) error {
	return save(func(w io.Writer) error {
		out := backupfile.NewWriter(w, backupfile.Header{Version: 1, Increment: !full})
		return errors.Join(out.Table(backupfile.Table{Name: s.name}), out.Close())
	})
}

type siteStore struct {
	*memoryStore
	site *backupSite
}

func (s siteStore) Delete(ctx context.Context, name string) error {
	if _, isPoint := backupset.ParseName(name); isPoint && s.site.onDelete != nil {
		s.site.onDelete(s.site, name)
	}
	return s.memoryStore.Delete(ctx, name)
}

func passTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (l *sharedStore) objects() []backup.Object {
	objects, _ := l.store.List(l.t.Context(), "")
	return objects
}

func (l *sharedStore) catalog() *backupset.Catalog {
	return backupset.NewCatalog(l.objects(), "shop", "")
}

// restore returns the name of the site whose data a restore from a source gets.
func (l *sharedStore) restore(source backupset.Source) (string, error) {
	source.Location = "mem://host/" + source.Location
	source.OpenURL = func(string) (backup.Store, error) { return &l.store, nil }
	r, _, err := source.Open(l.t.Context())
	if err != nil {
		return "", err
	}
	defer r.Close()
	return siteOf(r)
}

// siteOf returns the name of the site that has written a backup or an increment.
func siteOf(r io.Reader) (string, error) {
	r, err := backupset.Decompress(r)
	if err != nil {
		return "", err
	}
	in, err := backupfile.NewReader(r)
	if err != nil {
		return "", err
	}
	table, _ := in.NextTable()
	return table.Name, in.Err()
}

const ambiguous = "of different databases"

func (l *sharedStore) expectRestore(source backupset.Source, want string) {
	l.t.Helper()
	if got, err := l.restore(source); got != want && (want != ambiguous || !strings.Contains(fmt.Sprint(err), ambiguous)) {
		l.t.Errorf("a restore gives %q and %v, want %q", got, err, want)
	}
}

func (l *sharedStore) retire(database string, successor *backupSite) {
	l.t.Helper()
	r, err := l.catalog().Retire(database, successor.id().Database)
	if err == nil {
		err = backupset.PutEmpty(l.t.Context(), &l.store, r.Name())
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

func (s *backupSite) expectAlarms(want ...sysmon.Kind) {
	s.t.Helper()
	for _, b := range s.nodes {
		readings := b.readings(time.Now())
		if !slices.EqualFunc(readings, want, func(r sysmon.Reading, k sysmon.Kind) bool { return r.Kind == k }) {
			s.t.Errorf("%s has the alarms %v, want %q", s.name, readings, want)
		}
	}
}

// expectBackup checks that the newest point under the site's name is its own, and not older than its schedule allows.
func (s *backupSite) expectBackup() {
	s.t.Helper()
	d := s.catalog().Database(s.id().Database)
	if d == nil {
		s.t.Fatalf("%s has no backup", s.name)
	}
	if age := time.Since(d.Newest().Time); age > s.nodes[0].interval()+s.mode.increments+3*time.Minute {
		s.t.Errorf("the newest backup of %s is %v old", s.name, age)
	}
	s.expectRestore(backupset.Source{Database: d.Name}, s.name)
}

func TestRestoredCopyLeavesBackupsAlone(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		production := l.start("production", dbhook.BackupIdentity{})
		passTime(3*time.Hour + 5*time.Minute)
		production.expectAlarms()
		drill := production.restored("drill")
		passTime(90 * time.Minute)
		production.expectAlarms(twoBackupWriters)
		drill.expectAlarms(twoBackupWriters)
		production.expectBackup()

		production.stop()
		before := l.catalog().PointsOf(production.id().Database)
		passTime(10 * time.Hour)
		if after := l.catalog().PointsOf(production.id().Database); !slices.Equal(before, after) {
			l.t.Errorf("production had %v, and has %v", before, after)
		}
		l.expectRestore(backupset.Source{}, ambiguous)

		production.restart()
		passTime(time.Minute)
		production.expectBackup()
		drill.stop()
		l.retire(drill.id().Database, production)
		passTime(2 * time.Minute)
		production.expectAlarms()
		l.expectRestore(backupset.Source{}, "production")
	})
}

func TestSuccessorInheritsLocation(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		lost := l.start("lost", dbhook.BackupIdentity{})
		passTime(3*time.Hour + 5*time.Minute)
		lost.stop()
		disaster := time.Now()
		// This label of a backup that was never finished expires after all of the backups.
		unfinished := backupset.Label{Service: "shop", Time: disaster.Add(2 * time.Hour), Database: lost.id().Database}
		if err := backupset.PutEmpty(l.t.Context(), &l.store, unfinished.Name()); err != nil {
			l.t.Fatal(err)
		}
		successor := lost.restored("successor")
		passTime(time.Minute)
		successor.expectBackup()
		successor.expectAlarms(foreignBackups)
		remedy := fmt.Sprintf(`banyan backup retire "backups" %s --successor %s`, lost.id().Database, successor.id().Database)
		if advice := successor.nodes[0].readings(time.Now())[0].Advice; !strings.HasSuffix(advice, remedy) {
			l.t.Errorf("the advice is %q, want %q", advice, remedy)
		}
		l.expectRestore(backupset.Source{}, ambiguous)
		l.expectRestore(backupset.Source{Before: disaster}, "lost")

		l.retire(lost.id().Database, successor)
		passTime(70 * time.Minute)
		successor.expectAlarms()
		l.expectRestore(backupset.Source{}, "successor")
		l.expectRestore(backupset.Source{Before: disaster}, "lost")

		passTime(5 * time.Hour)
		if c := l.catalog(); len(c.Databases) != 1 || len(c.Retirements) > 0 || len(c.Orphans()) > 0 {
			l.t.Errorf("after the retention, there are %v, %v and %v", c.Databases, c.Retirements, c.Orphans())
		} else if compressed := c.Databases[0].Newest().Chain != ""; compressed != l.mode.compress {
			l.t.Errorf("the successor writes %s", c.Databases[0].Newest().Name())
		}
	})
}

func TestRetirementOfRunningDatabaseIsVoid(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		production := l.start("production", dbhook.BackupIdentity{})
		passTime(30 * time.Minute)
		drill := production.restored("drill")
		passTime(time.Minute)
		l.retire(production.id().Database, drill)
		passTime(time.Hour)
		drill.expectAlarms(twoBackupWriters)
		l.expectRestore(backupset.Source{}, ambiguous)
	})
}

func TestEmptyClusterKeepsBackups(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		lost := l.start("lost", dbhook.BackupIdentity{})
		passTime(150 * time.Minute)
		lost.stop()
		disaster, before := time.Now(), l.catalog().PointsOf(lost.id().Database)
		empty := l.start("empty", dbhook.BackupIdentity{})
		passTime(5 * time.Hour)
		empty.expectAlarms(foreignBackups)
		if after := l.catalog().PointsOf(lost.id().Database); !slices.Equal(before, after) {
			l.t.Errorf("there were %v, and are %v", before, after)
		}
		l.expectRestore(backupset.Source{}, ambiguous)
		l.expectRestore(backupset.Source{Before: disaster}, "lost")
	})
}

func TestClonesRaiseAlarm(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		production := l.start("production", dbhook.BackupIdentity{})
		passTime(150 * time.Minute)
		clone := l.start("clone", production.id())
		passTime(150 * time.Minute)
		for _, s := range []*backupSite{production, clone} {
			s.expectAlarms(twoBackupWriters)
			s.expectBackup()
		}
		l.expectRestore(backupset.Source{}, ambiguous)
	})
}

// writeUnlabeled writes a full backup without a label.
func (s *backupSite) writeUnlabeled(database string) {
	p := backupset.Point{Service: "shop", Time: time.Now().Truncate(time.Second)}
	if s.mode.compress {
		p.Chain = database + backupset.RandomName()
	}
	err := s.Next(s.t.Context(), true, func(write func(io.Writer) error) error {
		_, err := backupset.Put(s.t.Context(), &s.store, p, write)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// Backups without labels belong to the database that finds them, unless that is a copy.
func TestUnlabeledBackupsAreRestoredAndExpire(t *testing.T) {
	inEachMode(t, func(l *sharedStore) {
		(&backupSite{sharedStore: l, name: "earlier"}).writeUnlabeled("")
		l.expectRestore(backupset.Source{}, "earlier")
		oldest := l.catalog().Databases[0].Points[0]

		passTime(time.Minute)
		s := l.start("production", dbhook.BackupIdentity{})
		passTime(5 * time.Hour)
		s.expectAlarms()
		l.expectRestore(backupset.Source{}, "production")
		if c := l.catalog(); len(c.Databases) != 1 || !c.Databases[0].Points[0].Time.After(oldest.Time) {
			l.t.Errorf("the location has %v, which begins with %v", c.Databases, c.Databases[0].Points[0])
		}
	})
}

func TestCopyKeepsUnlabeledBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &sharedStore{t: t}
		(&backupSite{sharedStore: l, name: "production"}).writeUnlabeled("")
		drill := l.start("drill", dbhook.BackupIdentity{Parent: backupset.Unknown})
		passTime(5 * time.Hour)
		drill.expectAlarms(foreignBackups)
		l.expectRestore(backupset.Source{}, ambiguous)
		l.expectRestore(backupset.Source{Database: backupset.Unknown}, "production")
	})
}
