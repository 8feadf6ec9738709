// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// secret is a key or a value. It is random, so that compression leaves it readable in an sstable.
type secret [32]byte

func newSecret() (s secret) {
	_, _ = rand.Read(s[:]) // it never fails
	return s
}

// readDataFiles returns the files below a directory by path, without the zeros that a WAL file is preallocated with.
func readDataFiles(t *testing.T, disk vfs.FS, dir string) map[string][]byte {
	t.Helper()
	names, err := disk.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, name := range names {
		path := disk.PathJoin(dir, name)
		if info, err := disk.Stat(path); err == nil && info.IsDir() {
			for path, data := range readDataFiles(t, disk, path) {
				files[path] = data
			}
			continue
		}
		f, err := disk.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(f)
		err = errors.Join(err, f.Close())
		if err != nil {
			t.Fatal(err)
		}
		files[path] = bytes.TrimRight(data, "\x00")
	}
	return files
}

// filesWith lists the files that contain a secret. It searches for two parts of it, because a block boundary may split
// the secret, and an sstable omits the prefix that a key shares with its neighbors.
func filesWith(files map[string][]byte, s secret) (paths []string) {
	for path, data := range files {
		if bytes.Contains(data, s[4:16]) || bytes.Contains(data, s[20:]) {
			paths = append(paths, path)
		}
	}
	return paths
}

// erasure is a table with live rows, and the keys and values that were deleted from it or overwritten.
type erasure struct {
	t      *testing.T
	table  *Table[secret, secret]
	live   map[secret]secret
	erased []secret
}

// newErasure writes rows into all groups.
func newErasure(t *testing.T, d *DB) *erasure {
	e := &erasure{t: t, table: partitioned[secret, secret](t, d, "people", Partitioned()), live: map[secret]secret{}}
	for range 30 {
		key, value := newSecret(), newSecret()
		update(t, d, func(tx *Tx) error { return e.table.Put(tx, key, value) })
		e.live[key] = value
	}
	return e
}

// erase deletes a third of the rows and overwrites another third, in one transaction.
func (e *erasure) erase(d *DB) error {
	var keys []secret
	for key := range e.live {
		keys = append(keys, key)
	}
	deleted, overwritten := keys[:len(keys)/3], keys[len(keys)/3:len(keys)*2/3]
	for _, key := range deleted {
		e.erased = append(e.erased, key, e.live[key])
		delete(e.live, key)
	}
	for _, key := range overwritten {
		e.erased = append(e.erased, e.live[key])
		e.live[key] = newSecret()
	}
	return d.Update(e.t.Context(), func(tx *Tx) (err error) {
		for _, key := range deleted {
			err = errors.Join(err, e.table.Delete(tx, key))
		}
		for _, key := range overwritten {
			err = errors.Join(err, e.table.Put(tx, key, e.live[key]))
		}
		return err
	})
}

// wantOnDisk checks that, for each part, each erased secret is in a file whose path contains that part.
func (e *erasure) wantOnDisk(disk vfs.FS, dir string, parts ...string) {
	e.t.Helper()
	files := readDataFiles(e.t, disk, dir)
	for _, s := range e.erased {
		paths := filesWith(files, s)
		for _, part := range parts {
			if !slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(strings.TrimPrefix(path, dir), part) }) {
				e.t.Fatalf("before the compaction %x is in %v, want it in %s", s, paths, part)
			}
		}
	}
}

// wantErased checks that no file contains an erased secret, and that the same search finds the live ones.
func (e *erasure) wantErased(disk vfs.FS, dir string) {
	e.t.Helper()
	files := readDataFiles(e.t, disk, dir)
	for _, s := range e.erased {
		if paths := filesWith(files, s); len(paths) > 0 {
			e.t.Errorf("%x is still in %v", s, paths)
		}
	}
	for key, value := range e.live {
		if len(filesWith(files, key)) == 0 || len(filesWith(files, value)) == 0 {
			e.t.Errorf("the search does not find the live row %x", key)
		}
	}
}

// wantLive checks that the table has exactly the live rows.
func (e *erasure) wantLive(d *DB) {
	e.t.Helper()
	var live []string
	for key, value := range e.live {
		live = append(live, fmt.Sprintf("%v=%v", key, value))
	}
	got := rows(e.t, d, partitioned[secret, secret](e.t, d, "people", Partitioned()), Range[secret]{}, false)
	slices.Sort(got)
	slices.Sort(live)
	want(e.t, got, live)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestCompact uses a real directory. The second round starts with a store that was compacted and reopened.
func TestCompact(t *testing.T) {
	needs.Time(t)
	dir := t.TempDir()
	d, err := Open(dir)
	noError(t, err)
	defer func() { d.Close() }()
	e := newErasure(t, d)
	dropped, key, value := table[secret, secret](t, d, "dropped"), newSecret(), newSecret()
	update(t, d, func(tx *Tx) error { return dropped.Put(tx, key, value) })
	noError(t, databaseOf(d).state().Flush())
	noError(t, d.Drop(t.Context(), "dropped"))
	e.erased = append(e.erased, key, value)
	for _, places := range [][]string{{"state", ".log"}, {"state"}} {
		noError(t, e.erase(d))
		e.wantOnDisk(vfs.Default, dir, places...)
		noError(t, d.Compact(t.Context()))
		e.wantErased(vfs.Default, dir)
		noError(t, d.Close())
		if err := d.Compact(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("Compact after Close: %v", err)
		}
		d, err = Open(dir)
		noError(t, err)
		e.wantLive(d)
		e.table, e.erased = partitioned[secret, secret](t, d, "people", Partitioned()), nil
	}
}

// TestCompactResolvesTransactions commits a deletion whose coordinator dies before it notifies the other groups.
func TestCompactResolvesTransactions(t *testing.T) {
	disk := vfs.NewCrashableMem()
	d := openOn(t, disk)
	e := newErasure(t, d)
	databaseOf(d).left.running.Wait()
	databaseOf(d).world.crash = func(step string) bool { return step == twophase.StepDecided }
	if err := e.erase(d); !errors.Is(err, twophase.ErrCrash) {
		t.Fatalf("the deletion returned %v", err)
	}
	e.wantOnDisk(disk, "db", ".log")
	noError(t, d.Compact(t.Context()))
	e.wantErased(disk, "db")

	afterPowerLoss := disk.CrashClone(vfs.CrashCloneCfg{})
	e.wantErased(afterPowerLoss, "db")
	e.wantLive(openOn(t, afterPowerLoss))
}

// TestCompactWaitsForViews keeps a view open that can read the deleted rows.
func TestCompactWaitsForViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		d := openOn(t, disk)
		e := newErasure(t, d)
		v, err := databaseOf(d).here(groups()[1]).view(t.Context(), true)
		noError(t, err)
		noError(t, e.erase(d))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := d.Compact(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "older transactions") {
			t.Errorf("Compact with an open view: %v", err)
		}
		e.wantOnDisk(disk, "db", "state")
		v.close()
		noError(t, d.Compact(t.Context()))
		e.wantErased(disk, "db")
	})
}

// TestCompactDiskFailure fails the creation of each kind of file that a compaction writes.
func TestCompactDiskFailure(t *testing.T) {
	needs.Time(t)
	for _, kind := range []string{".log", ".sst", "MANIFEST"} {
		t.Run(kind, func(t *testing.T) {
			var failing atomic.Bool
			disk := vfs.NewCrashableMem()
			d := openOn(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if failing.Load() && op.Kind == errorfs.OpCreate && strings.Contains(op.Path, kind) {
					return errorfs.ErrInjected
				}
				return nil
			})))
			e := newErasure(t, d)
			noError(t, e.erase(d))
			failing.Store(true)
			if err := d.Compact(t.Context()); !errors.Is(err, ErrDead) {
				t.Fatalf("Compact on a failing disk: %v", err)
			}
			restarted := disk.CrashClone(vfs.CrashCloneCfg{})
			d = openOn(t, restarted)
			e.wantLive(d)
			noError(t, d.Compact(t.Context()))
			e.wantErased(restarted, "db")
		})
	}
}

// newErasureParty starts three nodes that have the rows of an erasure in their sstables.
func newErasureParty(t *testing.T) (*party, *erasure) {
	p := newParty(t, 3, Options{})
	p.opts.Expect = sims(p.names)
	p.start(p.names...)
	p.until(20*time.Second, "three voters everywhere", p.settled("3+0", "3+0"))
	e := newErasure(t, p.dbs[p.names[0]])
	for _, d := range p.dbs {
		for _, g := range groups() {
			noError(t, databaseOf(d).applyCommitted(t.Context(), databaseOf(d).host(), g))
		}
		noError(t, databaseOf(d).state().Flush())
	}
	return p, e
}

// TestCompactCluster compacts three nodes while all of them write, and one of them lags.
func TestCompactCluster(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p, e := newErasureParty(t)
		first, slow := p.names[0], p.names[2]
		p.sim.Delay(first, slow, 100*time.Millisecond, 100*time.Millisecond)
		var stop atomic.Bool
		var added atomic.Int64
		var writers sync.WaitGroup
		for name, d := range p.dbs {
			counts := partitioned[string, int](t, d, "counts", Partitioned())
			writers.Go(func() {
				for i := 0; !stop.Load(); i++ {
					err := d.Update(t.Context(), func(tx *Tx) error { return counts.Put(tx, fmt.Sprint(name, i), 1) })
					if err != nil {
						t.Errorf("%s: %v", name, err)
						return
					}
					added.Add(1)
					pause(t.Context(), 25*time.Millisecond)
				}
			})
		}
		defer writers.Wait()
		defer stop.Store(true)
		noError(t, e.erase(p.dbs[first]))
		for _, name := range p.names {
			e.wantOnDisk(p.fs[name], "db", "state", ".log")
		}
		before := added.Load()
		noError(t, At(banyan.Atom(p.names[1])).Compact(p.sim.Node(first).Context(t.Context())))
		if added.Load() == before {
			t.Error("nothing was written during the compaction")
		}
		for _, name := range p.names {
			e.wantErased(p.fs[name], "db")
		}
		stop.Store(true)
		writers.Wait()

		p.stop(p.names...)
		p.start(p.names...)
		for name, d := range p.dbs {
			e.wantLive(d)
			e.wantErased(p.fs[name], "db")
			sum, err := total(t.Context(), d, partitioned[string, int](t, d, "counts", Partitioned()))
			if err != nil || int64(sum) != added.Load() {
				t.Errorf("%s has %d of %d concurrent writes: %v", name, sum, added.Load(), err)
			}
		}
	})
}

// TestCompactNodeDown deletes rows while a node is down. That node catches up by snapshots when it returns.
func TestCompactNodeDown(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p, e := newErasureParty(t)
		d, down := p.dbs[p.names[0]], p.names[2]
		p.stop(down)
		noError(t, e.erase(d))
		err := d.Compact(t.Context())
		if !errors.Is(err, banyan.ErrNoConnection) || !strings.Contains(err.Error(), "1 of 3 nodes may still hold deleted data: "+down) {
			t.Fatalf("Compact with a node down: %v", err)
		}
		e.wantErased(p.fs[p.names[0]], "db")
		e.wantErased(p.fs[p.names[1]], "db")
		e.wantOnDisk(p.fs[down], "db", "state")

		p.start(down)
		p.until(20*time.Second, "the node is reachable", func() bool { return databaseOf(d).member.unreachableNote() == "" })
		noError(t, d.Compact(t.Context()))
		e.wantErased(p.fs[down], "db")
		e.wantLive(p.dbs[down])

		p.stop(p.names[1:]...)
		err = At(banyan.Atom(p.names[0])).Compact(p.sim.Node(down).Context(t.Context()))
		if !errors.Is(err, ErrNoQuorum) || !strings.Contains(err.Error(), p.names[1]) || !strings.Contains(err.Error(), down) {
			t.Errorf("Compact without a quorum: %v", err)
		}
	})
}
