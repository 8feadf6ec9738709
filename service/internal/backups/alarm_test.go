// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/backupset"
)

// alarmFixture runs schedules on one store, in virtual time.
type alarmFixture struct {
	t       *testing.T
	store   memoryStore
	cluster fakeCluster
	stall   atomic.Bool // the next backup hangs, and ignores its context
}

func (f *alarmFixture) start(increments time.Duration) *backupSchedule {
	b := &backupSchedule{store: &f.store, cluster: &f.cluster, service: "shop", every: time.Hour, increments: increments, keep: 2,
		compress: true, found: func(time.Time) {}, log: slog.New(slog.DiscardHandler), now: time.Now,
		chain: fullBackups(func(_ context.Context, w io.Writer) error {
			if f.stall.Swap(false) {
				_, _ = w.Write([]byte("the first bytes")) // only the stall matters
				<-f.t.Context().Done()
			}
			return nil
		})}
	go b.run(f.t.Context())
	return b
}

func (f *alarmFixture) expect(after time.Duration, b *backupSchedule, alarms int) {
	f.t.Helper()
	<-time.After(after)
	synctest.Wait()
	if got := b.readings(time.Now()); len(got) != alarms {
		f.t.Errorf("got the alarms %v, want %d", got, alarms)
	}
}

func TestBackupAlarmOutlastsUnverifiedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &alarmFixture{t: t}
		f.store.loseReplies.Store(true)
		b := f.start(0)
		f.expect(30*time.Minute, b, 1)
		f.store.loseReplies.Store(false)
		f.expect(time.Hour, b, 0)
	})
}

func TestBackupAlarmForFullBackupWithoutSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &alarmFixture{t: t}
		f.stall.Store(true)
		b := f.start(0)
		f.expect(4*time.Minute, b, 0)
		f.expect(2*time.Minute, b, 1)
	})
}

func TestBackupAlarmForStalledIncrement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &alarmFixture{t: t}
		b := f.start(time.Minute)
		f.expect(5*time.Minute, b, 0)
		f.stall.Store(true)
		f.expect(7*time.Minute, b, 1)
		f.expect(2*time.Hour, f.start(time.Minute), 0)
		if points, _ := backupset.List(t.Context(), &f.store, "shop"); time.Since(points[len(points)-1].Time) > 2*time.Minute {
			t.Error("the other node has not taken over")
		}
	})
}

func TestBackupAlarmWhileOtherNodeNeverFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &alarmFixture{t: t}
		b := f.start(time.Minute)
		for range 140 {
			name := backupset.Point{Service: "shop", Time: time.Now()}.Name() + ".1.new"
			if err := f.store.Put(t.Context(), name, strings.NewReader("")); err != nil {
				t.Fatal(err)
			}
			<-time.After(30 * time.Second)
		}
		f.expect(0, b, 1)
		f.expect(5*time.Minute, b, 0)
	})
}

func TestBackupAlarmForStalledFullBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &alarmFixture{t: t}
		f.stall.Store(true)
		b := f.start(0)
		f.expect(4*time.Minute, b, 0)
		f.expect(2*time.Minute, b, 1)
	})
}
