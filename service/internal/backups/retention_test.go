// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/backupset"
)

// bucketStore behaves like object storage: requests take time, and an object has the date of the start of its upload.
type bucketStore struct {
	memoryStore
	cluster    fakeCluster
	deleteTime time.Duration
	capacity   atomic.Int64 // in points; 0 is unlimited
	locked     atomic.Bool  // points cannot be deleted
	fulls      atomic.Int64 // that were begun
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s *bucketStore) points() []backupset.Point {
	points, _ := backupset.List(context.Background(), s, "shop")
	return points
}

func (s *bucketStore) Put(ctx context.Context, name string, r io.Reader) error {
	if n := s.capacity.Load(); n > 0 && len(s.points()) >= int(n) {
		return errors.New("quota exceeded")
	}
	began := time.Now()
	data, err := io.ReadAll(r)
	err = errors.Join(err, pause(ctx, 40*time.Millisecond))
	if err == nil {
		s.objects.Store(name, memoryObject{backup.Object{Name: name, Modified: began}, data})
	}
	return err
}

func (s *bucketStore) Delete(ctx context.Context, name string) error {
	if _, isPoint := backupset.ParseName(name); isPoint {
		if s.locked.Load() {
			return errors.New("access denied")
		}
		if err := pause(ctx, s.deleteTime); err != nil {
			return err
		}
	}
	return s.memoryStore.Delete(ctx, name)
}

// timedChain writes valid backups, which take the given times.
type timedChain struct {
	fulls           *atomic.Int64
	full, increment time.Duration
}

func (c timedChain) Next(ctx context.Context, full bool, save func(func(io.Writer) error) error) error {
	return save(func(w io.Writer) error {
		d := c.increment
		if full {
			c.fulls.Add(1)
			d = c.full
		}
		return errors.Join(pause(ctx, d), backupfile.NewWriter(w, backupfile.Header{Version: 1, Increment: !full}).Close())
	})
}

// start runs a node that takes hourly full backups.
func (s *bucketStore) start(ctx context.Context, keep int, increments time.Duration, chain timedChain) *backupSchedule {
	chain.fulls = &s.fulls
	b := &backupSchedule{store: s, cluster: &s.cluster, service: "shop", every: time.Hour, increments: increments, keep: keep,
		compress: true, chain: chain, found: func(time.Time) {}, log: slog.New(slog.DiscardHandler), now: time.Now}
	go b.run(ctx)
	return b
}

// fill lets a node write four hourly backups, and stop.
func (s *bucketStore) fill(t *testing.T) []backupset.Point {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s.start(ctx, 10, 0, timedChain{})
	passTime(3*time.Hour + 30*time.Minute)
	return s.points()
}

func expectBackupAlarm(t *testing.T, b *backupSchedule, want string) {
	t.Helper()
	got := b.readings(time.Now())
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0].Text, want)) {
		t.Errorf("got the alarms %v, want %q", got, want)
	}
}

func TestSlowStoreCausesNoExtraFullBackup(t *testing.T) {
	for name, c := range map[string]struct{ increment, deletion time.Duration }{
		"slow full backup": {15 * time.Second, 150 * time.Millisecond},
		"slow increments":  {3 * time.Minute, 150 * time.Millisecond},
		"slow deletion":    {time.Second, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &bucketStore{deleteTime: c.deletion}
				for range 5 {
					s.start(t.Context(), 1, time.Minute, timedChain{full: 10 * time.Minute, increment: c.increment})
					passTime(17 * time.Second) // nodes that begin at the same moment may both write
				}
				passTime(2*time.Hour + 45*time.Minute)
				points := s.points()
				if _, err := backupset.Chain(points); err != nil || s.fulls.Load() != 3 || points[0].Chain != points[len(points)-1].Chain {
					t.Errorf("%d full backups, want 3; the oldest that remains is %s: %v", s.fulls.Load(), points[0].Name(), err)
				}
				for _, p := range points[2:] { // the first increment waits for the full backup
					if p.Since > max(time.Minute, c.increment)+time.Second {
						t.Errorf("there is a gap before %s", p.Name())
					}
				}
				objects, _ := s.List(t.Context(), "")
				if extra := len(objects) - len(points); extra > 3 {
					t.Errorf("%d other objects, want at most a label and two temporary ones", extra)
				}
			})
		})
	}
}

func TestFullStoreIsPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &bucketStore{}
		before := s.fill(t)
		s.capacity.Store(4)
		ctx, stop := context.WithCancel(t.Context())
		b := s.start(ctx, 4, 0, timedChain{})
		passTime(5 * time.Hour)
		expectBackupAlarm(t, b, "quota exceeded")
		if !slices.Equal(s.points(), before) {
			t.Errorf("the retention was shortened to %v", s.points())
		}
		stop()

		b = s.start(t.Context(), 2, 0, timedChain{})
		passTime(10 * time.Minute)
		expectBackupAlarm(t, b, "")
		if points := s.points(); len(points) != 2 || points[0] != before[3] {
			t.Errorf("got %v, want the last old backup and a new one", points)
		}
	})
}

func TestDamagedBackupDisplacesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &bucketStore{}
		before := s.fill(t)
		s.objects.Store(before[3].Name(), memoryObject{backup.Object{Name: before[3].Name()}, []byte("damaged")})
		s.capacity.Store(1)
		s.start(t.Context(), 1, 0, timedChain{})
		passTime(2 * time.Hour)
		if !slices.Equal(s.points(), before) {
			t.Errorf("only %v remain", s.points())
		}
	})
}

func TestFailedDeletionIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &bucketStore{deleteTime: time.Minute}
		before := s.fill(t)
		s.locked.Store(true)
		b := s.start(t.Context(), 1, 0, timedChain{})
		passTime(40 * time.Minute)
		expectBackupAlarm(t, b, "delete an old backup: access denied")
		s.locked.Store(false)
		for range 15 {
			passTime(time.Minute)
			if points := s.points(); !slices.Equal(points[:len(points)-1], before[5-len(points):]) {
				t.Fatalf("got %v, want the oldest to be deleted first", points)
			}
		}
		expectBackupAlarm(t, b, "")
		if len(s.points()) != 1 {
			t.Errorf("%v remain", s.points())
		}
	})
}
