// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/place"
)

// TestRestoreKeys restores single entities of the backup into a new service.
func TestRestoreKeys(t *testing.T) {
	needs.Time(t)
	backup, err := os.ReadFile(filepath.Join(archive.Unpack(t, serviceArchive, "service.backup"), "service.backup"))
	if err != nil {
		t.Fatal(err)
	}
	reminded.Clear()
	c := startService(t, t.TempDir())
	at, ctx := place.At(c.s.Node.Name()), banyan.Within(c.ctx, time.Minute)
	restore := func(kind string, o place.RestoreOptions) {
		for e, err := range place.ReadBackup(bytes.NewReader(backup), kind, func(k string) bool { return k == key(10) }) {
			if err == nil {
				_, err = at.Restore(ctx, e, o)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	restore("counter", place.RestoreOptions{})
	if n, err := banyan.Call(ctx, counters.Of(key(10)), Add{0}); n != 11 || err != nil {
		t.Errorf("the counter is %d: %v", n, err)
	}

	restore("cart", place.RestoreOptions{})
	e, err := at.State(ctx, "cart", key(10))
	if _, fired := reminded.Load(key(10)); err != nil || fired || len(e.Reminders) != 1 || e.Reminders[0].Name != "far" {
		t.Errorf("fired %v, reminders %v: %v", fired, e.Reminders, err)
	}

	restore("cart", place.RestoreOptions{Reminders: true})
	c.await("the overdue reminder", func() error {
		if _, fired := reminded.Load(key(10)); !fired {
			return errors.New("not delivered")
		}
		return nil
	})
	if diff, err := banyan.Call(ctx, carts.Of(key(10)), Compare{10, 0}); diff != "" || err != nil {
		t.Error(diff, err)
	}
}
