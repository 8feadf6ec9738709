// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/backupset"
)

func TestBackupSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		foreign := []string{"notes.txt", "shop-manual.backup", "shop-eu-20000101T000000Z.backup", "shop-20990101T000000Z.backup"}
		for _, name := range foreign {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var broken atomic.Bool
		var written atomic.Int64
		cluster := &fakeCluster{}
		start := func() *backupSchedule {
			b := &backupSchedule{store: backupset.Dir(dir), cluster: cluster, service: "shop", now: time.Now, every: time.Hour, keep: 3, log: slog.New(slog.DiscardHandler),
				found: func(time.Time) {}, chain: fullBackups(func(_ context.Context, w io.Writer) error {
					if _, err := io.WriteString(w, "rows"); err != nil || broken.Load() {
						return errors.New("no quorum")
					}
					written.Add(1)
					return nil
				})}
			go b.run(t.Context())
			return b
		}
		check := func(after time.Duration, b *backupSchedule, total int64, alarms int) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			files, _ := os.ReadDir(dir)
			kept, raised := len(files)-len(foreign), len(b.readings(time.Now()))
			if written.Load() != total || kept != 2*min(int(total), 3) || raised != alarms {
				t.Fatalf("%d written, %d backups and labels kept, %d alarms; want %d written, %d alarms", written.Load(), kept, raised, total, alarms)
			}
		}
		b := start()
		check(30*time.Minute, b, 1, 0)
		check(4*time.Hour, b, 5, 0)
		broken.Store(true)
		check(10*time.Hour, b, 5, 1)
		broken.Store(false)
		check(20*time.Minute, b, 6, 0)
		check(30*time.Minute, start(), 6, 0) // another node, or a restart, finds that none is due
	})
}

// fullBackups is a dbhook.BackupChain whose backups one function writes.
type fullBackups func(context.Context, io.Writer) error

func (f fullBackups) Next(ctx context.Context, _ bool, save func(func(io.Writer) error) error) error {
	return save(func(w io.Writer) error { return f(ctx, w) })
}
