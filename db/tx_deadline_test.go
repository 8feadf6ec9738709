// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// A transaction that was tried again and again until its time was over says so, wherever the end of the time finds it.
func TestConflictAtTheDeadline(t *testing.T) {
	needs.Time(t)
	d, err := Open("")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	tab, err := NewTable[string, int](t.Context(), d, "t")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	runs := 0
	err = d.Update(ctx, func(tx *Tx) error {
		if _, err := tab.Get(tx, "x"); err != nil {
			return err
		}
		if runs++; runs > 2 {
			<-ctx.Done()
			_, err := tab.Get(tx, "y")
			return err
		}
		concurrently(func() { update(t, d, func(tx *Tx) error { return tab.Put(tx, "x", runs) }) })
		return tab.Put(tx, "x", -1)
	})
	if !errors.Is(err, ErrConflict) || !errors.Is(err, context.DeadlineExceeded) || runs != 3 {
		t.Errorf("after %d runs: %v", runs, err)
	}
}

func TestDefaultTimeoutIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		counts := table[int, int](t, d, "counts")
		err := d.Update(t.Context(), func(tx *Tx) error {
			pause(t.Context(), patience+time.Second)
			return counts.Put(tx, 1, 1)
		})
		wantError(t, err, context.DeadlineExceeded, "more than 10s", "split it")
	})
}
