// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/sysmon"
)

const (
	backupFailed sysmon.Kind = "backup failed"

	// backupPoll is how often the store is listed at least, and the first pause after a failure.
	backupPoll = time.Minute
	// abandonedAfter is how long a temporary object must have been unchanged before it is deleted.
	abandonedAfter = time.Hour
	// slowIncrement is how long an increment may take without an alarm, unless the interval is longer.
	slowIncrement = 5 * time.Minute
	// maxSilence is how long a backup may write nothing without an alarm.
	maxSilence = 5 * time.Minute
)

// backupSchedule writes a backup whenever the newest one of its database in a store is too old. So restarts do not
// delay it, and nodes that share the store take turns. Increments come from the node that wrote the newest full backup.
// If they stop, another node begins a new chain. Two nodes that write at once waste work, but damage nothing.
type backupSchedule struct {
	store             backup.Store
	location, service string
	every, increments time.Duration // increments may be 0
	keep              int
	compress          bool
	chain             dbhook.BackupChain
	cluster           backupCluster
	found             func(newest time.Time)
	log               *slog.Logger
	// now is the cluster's time, so that the nodes agree on the order and age of backups.
	now func() time.Time

	identity   dbhook.BackupIdentity // as this node has last read it
	namesTaken bool                  // another database uses the names of uncompressed backups

	base, last backupset.Point // the first and the last point of this node's chain
	handover   string          // the temporary object of the last point, if it remains until the next one
	newest     time.Time       // of any node's last point, or the start of the schedule if that is later
	failedAt   time.Time       // of this node's last failure to write a point

	failure   atomic.Pointer[string]         // of the last attempt
	began     atomic.Pointer[time.Time]      // of the attempt under way
	advanced  atomic.Pointer[time.Time]      // when the point under way was begun or last written to, until it is complete
	shared    atomic.Pointer[sysmon.Reading] // the alarm about another database
	increment atomic.Bool                    // one is being written

	pruner pruner
}

// Config has the flags of a service for backups.
type Config struct {
	Service    string
	Location   string // of Store
	Store      backup.Store
	Every      time.Duration
	Increments time.Duration // 0: none are taken
	Keep       int
}

var dbHooks = friend.Of[db.DB]()

// Run takes backups until ctx is done, and reports their age in stats.
func Run(ctx context.Context, c Config, members *cluster.Cluster, d *db.DB, m *sysmon.Monitor, stats *servicehook.Stats) {
	defer stats.NewestBackup.Store(nil)
	node := members.Node()
	b := &backupSchedule{
		store:      c.Store,
		location:   c.Location,
		service:    c.Service,
		every:      c.Every,
		increments: c.Increments,
		keep:       c.Keep,
		compress:   backupset.Scheme(c.Location) != "",
		chain:      dbHooks.FullBackups(d),
		cluster:    serviceCluster{d},
		found:      func(t time.Time) { stats.NewestBackup.Store(&t) },
		log:        logqueue.Of(node).With("dir", c.Location),
		now:        wallclock.Of(node).Now,
	}
	if b.increments > 0 {
		b.compress = true
		b.chain = dbHooks.NewBackupChain(d)
	}
	stats.BackupInterval.Store(int64(b.interval()))
	m.AddSource(b.readings)
	b.run(ctx)
}

// interval is the time between two restore points.
func (b *backupSchedule) interval() time.Duration { return cmp.Or(b.increments, b.every) }

// limit bounds an attempt.
func (b *backupSchedule) limit() time.Duration { return max(b.every, time.Hour) }

// overdue is the age of its newest point at which a database has stopped writing.
func (b *backupSchedule) overdue() time.Duration {
	return 2*b.interval() + max(b.interval(), time.Hour)
}

func (b *backupSchedule) readings(now time.Time) (list []sysmon.Reading) {
	text, overdue := b.failure.Load(), max(b.interval(), time.Hour)
	if b.increment.Load() {
		overdue = max(b.interval(), slowIncrement)
	}
	if began := b.began.Load(); began != nil && now.Sub(*began) > overdue {
		text = new(fmt.Sprintf("it has not finished after %v", overdue))
	}
	if last := b.advanced.Load(); last != nil && now.Sub(*last) > maxSilence {
		text = new(fmt.Sprintf("it has written nothing for %v", maxSilence))
	}
	text = cmp.Or(text, b.pruneFailure(now))
	if text != nil {
		list = append(list, sysmon.Reading{Kind: backupFailed, On: "database", Over: true, Text: "the scheduled backup failed: " + *text,
			Advice: "Check that -backup-dir is reachable and writable, and \"banyan db status\". If the location is full, " +
				"add space or lower -backup-keep. Backups within the retention are kept."})
	}
	if alarm := b.shared.Load(); alarm != nil {
		list = append(list, *alarm)
	}
	return list
}

func (b *backupSchedule) run(ctx context.Context) {
	defer b.pruner.running.Wait()
	b.notePoint(b.now())
	_, _, _ = b.scan(ctx, "") // finds the age of the newest backup; step reports an error
	poll := min(b.interval(), backupPoll)
	// A new cluster cannot be backed up in its first moments.
	for wait, failures := min(poll, 10*time.Second), 0; ; {
		if b.increments == 0 || b.last.Chain == "" { // nodes that compete for the next backup must not be in step
			wait += rand.N(poll / 10)
		}
		if !backoff.Sleep(ctx, wait) {
			return
		}
		b.began.Store(new(time.Now()))
		attempt, cancel := context.WithTimeout(ctx, b.limit())
		due, err := b.step(attempt)
		cancel()
		b.startPruning(ctx)
		b.began.Store(nil)
		wait = min(due.Sub(b.now()), poll)
		if err == nil {
			b.checkProgress()
			failures = 0
		} else if ctx.Err() == nil {
			b.failure.Store(new(err.Error()))
			b.log.Error("backup failed", "error", err)
			wait = backoff.Nth(failures, backupPoll, min(b.interval(), 16*backupPoll))
			if wait < backupPoll { // each attempt pauses the writers
				wait = backoff.Nth(failures, wait, backupPoll)
			}
			failures++
		}
	}
}

func (b *backupSchedule) notePoint(t time.Time) {
	b.found(t)
	if t.After(b.newest) {
		b.newest = t
	}
}

// checkProgress updates the alarm after a step without an error. Such a step may only have waited for a node that never
// finishes, or have found what a failed attempt left behind.
func (b *backupSchedule) checkProgress() {
	if overdue := b.overdue(); b.now().Sub(b.newest) > overdue {
		b.failure.CompareAndSwap(nil, new(fmt.Sprintf("no node has finished one for %v", overdue)))
	} else if b.newest.After(b.failedAt) {
		b.failure.Store(nil)
	}
}

// step writes a backup if one is due, and returns when the next one is.
func (b *backupSchedule) step(ctx context.Context) (due time.Time, _ error) {
	recent := backupset.Point{Service: b.service, Time: b.now().Add(-b.limit() - 2*b.interval())}
	catalog, busy, err := b.scan(ctx, recent.Name())
	if err != nil {
		return due, err
	}
	points := b.ownPoints(catalog)
	if !b.continues(points) {
		b.base, b.last = backupset.Point{}, backupset.Point{}
	}
	now := b.now()
	switch {
	case b.last.Chain != "":
		due = b.last.Time.Add(b.increments)
	case busy:
		due = now.Add(b.interval())
	case len(points) > 0:
		due = points[len(points)-1].Time.Add(b.interval() + b.increments) // their writer gets time to be late
	}
	if due.After(now) {
		return due, nil
	}
	err = b.take(ctx, now.Sub(b.base.Time) >= b.every)
	return b.last.Time.Add(b.interval()), err
}

// continues reports whether this node's chain is the newest one, and is still complete in the store.
func (b *backupSchedule) continues(points []backupset.Point) bool {
	last := slices.IndexFunc(points, func(p backupset.Point) bool { return p.Chain == b.last.Chain && p.Time.Equal(b.last.Time) })
	if b.increments == 0 || b.last.Chain == "" {
		return false
	}
	err := fmt.Errorf("%s is missing", b.last.Name())
	if last >= 0 {
		_, err = backupset.Chain(points[:last+1])
	}
	if err != nil && b.now().Sub(b.base.Time) < b.every {
		b.log.Warn("backup chain is broken, beginning a new one", "error", err)
	}
	return err == nil && !slices.ContainsFunc(points, func(p backupset.Point) bool {
		return p.Since == 0 && p.Chain != "" && p.Name() > b.base.Name()
	})
}

func (b *backupSchedule) take(ctx context.Context, full bool) error {
	b.increment.Store(!full)
	defer b.increment.Store(false)
	stop := b.announce(ctx, full || b.handover != "")
	p := backupset.Point{Service: b.service}
	b.advanced.Store(new(time.Now()))
	defer b.advanced.Store(nil)
	err := b.chain.Next(ctx, full, func(produce func(io.Writer) error) (err error) {
		write := func(w io.Writer) error {
			defer b.advanced.Store(nil) // verifying a large backup takes long
			return produce(progressWriter{w, b})
		}
		// The time is rounded up, so that the point has nothing that happened after it.
		p.Time = b.now().Truncate(time.Millisecond).Add(time.Millisecond)
		if full {
			return b.putFull(ctx, &p, write)
		}
		p.Chain, p.Since = b.last.Chain, max(p.Time.Sub(b.last.Time), time.Millisecond)
		p.Time = b.last.Time.Add(p.Since)
		p.Size, err = backupset.Put(ctx, b.store, p, write)
		return err
	})
	// A point is named after the start of its upload, and S3 dates it then too. So to the other nodes, a slow one looks
	// like the last point of a writer that has stopped. Only the temporary object shows them that the chain continues.
	slow := err == nil && b.increments > 0 && b.now().Sub(p.Time) > b.increments/2
	b.withdraw(ctx, stop(), slow)
	if err != nil {
		// The store may be full, for which providers have no common error.
		b.pruner.due.Store(true)
		b.failedAt = b.now().Add(time.Millisecond) // not before p.Time
		return err
	}
	b.failedAt = time.Time{}
	level := slog.LevelDebug
	b.last = p
	if full {
		b.base, level = p, slog.LevelInfo
		b.pruner.intact.Store(new(p.Name()))
		b.pruner.due.Store(true)
	}
	b.notePoint(p.Time)
	b.log.Log(ctx, level, "backup written", "file", p.Name(), "bytes", p.Size, "took", b.now().Sub(p.Time))
	return nil
}

// progressWriter records that a backup advances.
type progressWriter struct {
	w io.Writer
	b *backupSchedule
}

func (w progressWriter) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	w.b.advanced.Store(new(time.Now()))
	return n, err
}

// putFull completes the name of a full backup, and stores it with its label.
func (b *backupSchedule) putFull(ctx context.Context, p *backupset.Point, write func(io.Writer) error) error {
	// Uncompressed names have only the second, so two databases that used them could overwrite each other's files.
	compress := b.compress || b.namesTaken
	claim := p.Time
	if !compress {
		claim = claim.Truncate(time.Second)
	}
	if err := b.claim(ctx, claim); err != nil {
		return err
	}
	if compress {
		p.Chain = b.identity.Database + backupset.RandomName()
	}
	label := backupset.LabelFor(*p, b.identity.Database, b.identity.Parent)
	err := backupset.PutEmpty(ctx, b.store, label.Name())
	if err == nil {
		p.Size, err = backupset.Put(ctx, b.store, *p, write)
	}
	if err != nil {
		b.dropLabel(ctx, label)
	}
	return err
}

// busyFor is how long other nodes wait after a sign that a backup is being written.
func (b *backupSchedule) busyFor() time.Duration {
	return min(max(b.interval(), 5*time.Second), backupPoll)
}

// announce keeps an empty temporary object fresh until stop is called, which returns its name. A quick increment needs
// none, and then the name is "".
func (b *backupSchedule) announce(ctx context.Context, now bool) (stop func() string) {
	p := backupset.Point{Service: b.service, Time: b.now(), Chain: b.identity.Database + backupset.RandomName()}
	name := fmt.Sprintf("%s.%d.new", p.Name(), rand.Uint32())
	done, stored := make(chan struct{}), make(chan string)
	go func() {
		announced := ""
		for put := now; ; put = true {
			if put {
				announced = name
				_ = backupset.PutEmpty(ctx, b.store, name) // the backup reports a store that fails
			}
			select {
			case <-time.After(min(b.interval(), backupPoll) / 3):
			case <-done:
				stored <- announced
				return
			}
		}
	}()
	return func() string {
		close(done)
		return <-stored
	}
}

// withdraw deletes the temporary objects of this attempt and the previous one. With handOver, that of this attempt
// remains until the next.
func (b *backupSchedule) withdraw(ctx context.Context, name string, handOver bool) {
	spent := []string{b.handover}
	if handOver {
		b.handover = name
	} else {
		b.handover, spent = "", append(spent, name)
	}
	for _, name := range spent {
		if name != "" {
			_ = b.store.Delete(ctx, name) // a later scan tries again
		}
	}
}

// scan returns a catalog with at least the objects whose names sort after the given one, and whether another node of
// this database is writing a backup or has just finished one. It deletes what a crash has left.
func (b *backupSchedule) scan(ctx context.Context, after string) (catalog *backupset.Catalog, busy bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*backupPoll)
	defer cancel()
	objects, catalog, err := b.survey(ctx, after)
	if err != nil {
		return nil, false, err
	}
	for _, o := range objects {
		name, temporary := backupset.CutTemporary(o.Name)
		idle := b.now().Sub(o.Modified).Abs()
		database := catalog.Owner(name)
		// A recent date shows activity. An old one shows nothing, because it may be the start of a long upload.
		if database == b.identity.Database && idle < b.busyFor() && (temporary || b.increments > 0) {
			busy = true
		}
		if temporary && idle > abandonedAfter && manages(b.identity, catalog, database) {
			_ = b.store.Delete(ctx, o.Name) // the next scan tries again
		}
	}
	if points := b.ownPoints(catalog); len(points) > 0 {
		b.notePoint(points[len(points)-1].Time)
	}
	return catalog, busy, nil
}

// ownPoints returns the points of this database, oldest first.
func (b *backupSchedule) ownPoints(c *backupset.Catalog) []backupset.Point {
	return slices.DeleteFunc(c.PointsOf(b.identity.Database), b.isFuture)
}

// isFuture reports whether a point is ignored for its time, which would suspend the schedule.
func (b *backupSchedule) isFuture(p backupset.Point) bool {
	return p.Time.After(b.now().Add(backupPoll))
}
