// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupset"
)

// memoryStore has modification times in virtual time.
type memoryStore struct {
	objects     sync.Map // name to memoryObject
	loseReplies atomic.Bool
}

type memoryObject struct {
	backup.Object
	data []byte
}

func (m *memoryStore) Put(_ context.Context, name string, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err == nil {
		m.objects.Store(name, memoryObject{backup.Object{Name: name, Modified: time.Now()}, data})
	}
	if m.loseReplies.Load() {
		return errors.New("connection reset")
	}
	return err
}

func (m *memoryStore) Get(_ context.Context, name string) (io.ReadCloser, error) {
	o, ok := m.objects.Load(name)
	if !ok {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(o.(memoryObject).data)), nil
}

func (m *memoryStore) List(_ context.Context, after string) (list []backup.Object, _ error) {
	for name, o := range m.objects.Range {
		if name.(string) > after {
			list = append(list, o.(memoryObject).Object)
		}
	}
	return list, nil
}

func (m *memoryStore) Delete(_ context.Context, name string) error {
	m.objects.Delete(name)
	return nil
}

// slowChain takes several intervals for a full backup.
type slowChain struct{ fulls *atomic.Int64 }

func (c slowChain) Next(ctx context.Context, full bool, save func(func(io.Writer) error) error) error {
	return save(func(io.Writer) error {
		if full {
			c.fulls.Add(1)
			select {
			case <-time.After(3 * time.Minute):
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
}

func TestBackupIncrements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, cluster := &memoryStore{}, &fakeCluster{}
		var fulls atomic.Int64
		start := func(ctx context.Context) {
			b := &backupSchedule{store: store, cluster: cluster, service: "shop", every: time.Hour, increments: time.Minute, keep: 2, compress: true,
				chain: slowChain{&fulls}, found: func(time.Time) {}, log: slog.New(slog.DiscardHandler), now: time.Now}
			go b.run(ctx)
		}
		check := func(after time.Duration, wantFulls int64) []backupset.Point {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			points, _ := backupset.List(t.Context(), store, "shop")
			_, err := backupset.Chain(points)
			if age := time.Since(points[len(points)-1].Time); err != nil || age > 62*time.Second || fulls.Load() != wantFulls {
				t.Fatalf("%d full backups, want %d; the newest point is %v old: %v", fulls.Load(), wantFulls, age, err)
			}
			return points
		}
		first, crash := context.WithCancel(t.Context())
		start(first)
		<-time.After(time.Minute)
		start(t.Context())
		oldest := check(10*time.Minute, 1)[0]

		store.loseReplies.Store(true)
		<-time.After(time.Minute)
		store.loseReplies.Store(false)
		check(3*time.Minute, 1)

		crash()
		points := check(10*time.Minute, 2)

		store.objects.Delete(points[len(points)-2].Name())
		if check(10*time.Minute, 3)[0] != oldest {
			t.Error("extra full backups have shortened the history")
		}
		if age := time.Since(check(3*time.Hour+10*time.Minute, 6)[0].Time); age < time.Hour || age > 2*time.Hour {
			t.Errorf("the oldest point is %v old", age)
		}
	})
}
