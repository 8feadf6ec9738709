// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

// runAll runs nodes of a service until each has added one to a cart, and gives the highest count.
func runAll(t *testing.T, names []string, then func(context.Context, *Service) error, args ...string) (count int) {
	t.Helper()
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
	ctx, end := context.WithCancel(t.Context())
	defer end()
	var mu sync.Mutex
	var work sync.WaitGroup
	left := len(names)
	common := alone(t, append([]string{"-meet", t.TempDir(), "-nodes", strings.Join(names, ","), "-drain", "2s"}, args...)...)
	for _, name := range names {
		work.Go(func() {
			err := Run(ctx, "shop", append(common[:len(common):len(common)], "-node", name), carts, Start(func(ctx context.Context, s *Service) error {
				n, err := banyan.Call(ctx, carts.Of("user"), addItem{1})
				if err == nil && then != nil {
					err = then(ctx, s)
				}
				mu.Lock()
				defer mu.Unlock()
				count = max(count, n)
				left--
				if left == 0 {
					end()
				}
				return err
			}))
			if err != nil {
				t.Errorf("%s: %v", name, err)
				end()
			}
		})
	}
	work.Wait()
	return count
}

// A new service begins with a backup of another one, and one that has tables stays as it is.
func TestRestore(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "shop.backup")
	n := runAll(t, []string{"old@127.0.0.1"}, func(ctx context.Context, s *Service) error {
		f, err := os.Create(file)
		if err != nil {
			return err
		}
		return errors.Join(s.DB.Backup(ctx, f), f.Close())
	})
	if n != 1 {
		t.Fatal(n)
	}
	data := t.TempDir()
	for want := 2; want <= 3; want++ { // the second time there are tables
		if n := runAll(t, []string{"new@127.0.0.1"}, nil, "-restore", file, "-data", data); n != want {
			t.Errorf("the cart has %d, want %d", n, want)
		}
	}
	err := Run(t.Context(), "shop", alone(t, "-restore", file+".none"))
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "-restore") {
		t.Errorf("no such file: %v", err)
	}
	t.Run("three nodes", func(t *testing.T) {
		needs.Time(t)
		if n := runAll(t, []string{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}, nil, "-restore", file); n != 4 {
			t.Errorf("three nodes have added to one item: %d", n)
		}
	})
}

// The second round restores a backup of a copy that is still paused.
func TestRestoredCopyIsPaused(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "shop.backup")
	for round, args := range [][]string{nil, {"-restore", file}, {"-restore", file}} {
		n := startNode(t, parts{}, alone(t, append(args, "-http", free(t))...)...)
		n.ready()
		eventually(t, func() error {
			isPause := func(a sysmon.Alarm) bool { return a.Kind == "work is paused" }
			if alarms := sysmon.Of(n.Node).Alarms(); slices.ContainsFunc(alarms, isPause) != (round > 0) {
				return fmt.Errorf("round %d: the alarms are %v", round, alarms)
			}
			return nil
		})
		var backup bytes.Buffer
		if err := errors.Join(n.DB.Backup(t.Context(), &backup), n.stop(), os.WriteFile(file, backup.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOldRestorePointIsRefused also follows the remedy.
func TestOldRestorePointIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	original := startNode(t, parts{}, alone(t, "-http", free(t), "-backup-dir", dir)...)
	original.ready()
	eventually(t, func() error {
		if !strings.Contains(original.log.String(), "backup written") {
			return errors.New("no backup")
		}
		return original.stop()
	})
	args := alone(t, "-restore", dir, "-restore-before")
	err := Run(t.Context(), "shop", append(args, time.Now().Add(time.Hour).Format(time.RFC3339)))
	_, accepted, found := strings.Cut(fmt.Sprint(err), "accept this one with -restore-before ")
	if !found {
		t.Fatalf("got %v", err)
	}
	startNode(t, parts{}, append(args, accepted, "-http", free(t))...).ready()
}
