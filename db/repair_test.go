// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const repairRows = 2000

// repairParty starts n nodes whose rows are in sstables.
func repairParty(t *testing.T, n int) *party {
	p := newParty(t, n, Options{})
	p.opts.Expect = sims(p.names)
	p.start(p.names...)
	d := p.dbs[p.names[0]]
	tab := partitioned[string, int](t, d, "rows")
	update(t, d, func(tx *Tx) (err error) {
		for range repairRows {
			err = errors.Join(err, tab.Put(tx, rand.Text(), 1))
		}
		return err
	})
	want(t, d.Compact(t.Context()), nil)
	return p
}

func (p *party) shutDown(name string) vfs.FS {
	_ = p.dbs[name].Close() // it reports any damage
	delete(p.dbs, name)
	return p.fs[name]
}

func flipBit(b []byte) []byte { b[len(b)/3] ^= 4; return b }

// spoil changes the files whose names contain part, or removes them if change is nil.
func spoil(t *testing.T, fs vfs.FS, dir, part string, change func([]byte) []byte) {
	for _, name := range orPanic(fs.List(dir)) {
		if !strings.Contains(name, part) {
			continue
		}
		f := orPanic(fs.Open(fs.PathJoin(dir, name)))
		b := orPanic(io.ReadAll(f))
		want(t, errors.Join(f.Close(), fs.Remove(fs.PathJoin(dir, name))), nil)
		if change != nil {
			want(t, disk.Replace(fs, dir, name, change(b)), nil)
		}
	}
}

// wantRepair starts a damaged node, and checks that it gets a new identity and all rows.
func wantRepair(t *testing.T, p *party, name string) {
	t.Helper()
	p.start(name)
	d := p.dbs[name]
	if databaseOf(d).member.number <= 3 || !databaseOf(d).hasKept() {
		t.Fatalf("number %d, kept files: %v", databaseOf(d).member.number, databaseOf(d).hasKept())
	}
	p.until(time.Minute, "caught up", func() bool { return internals{}.CaughtUp(d) == nil && p.settled("3+0", "3+0")() })
	want(t, orPanic(total(t.Context(), d, partitioned[string, int](t, d, "rows"))), repairRows)
	want(t, d.Compact(t.Context()), nil)
	want(t, databaseOf(d).hasKept(), false)
}

// wantNoRepair starts a damaged node, and checks that it gives the advice and keeps its files.
func wantNoRepair(t *testing.T, p *party, name, advice string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := start(ctx, p.sim.Node(name), p.fs[name], Options{Dir: "db", Expect: p.opts.Expect})
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), advice) {
		t.Fatalf("got %v, want ErrDamaged with %q", err, advice)
	}
	want(t, (&database{fs: p.fs[name], dir: "db"}).hasKept(), false)
}

func TestRepairAtStart(t *testing.T) {
	needs.Time(t)
	for name, c := range map[string]struct {
		dir, part string
		change    func([]byte) []byte
	}{
		"missing manifest": {"db/state", "MANIFEST", nil},
		"missing marker":   {"db/state", "marker.manifest", nil},
		"corrupt manifest": {"db/log", "MANIFEST", bytes.ToUpper},
		"missing table":    {"db/state", ".sst", nil},
		"truncated table":  {"db/log", ".sst", func(b []byte) []byte { return b[:len(b)/2] }},
		"missing WAL":      {"db/log", ".log", nil},
		"truncated WAL":    {"db/log", ".log", func(b []byte) []byte { return b[:min(len(b), 20)] }},
		"corrupt WAL":      {"db/log", ".log", bytes.ToUpper},
		"missing lease":    {"db", "lease", nil},
		"missing log":      {"db/log", "", nil},
		"corrupt lease":    {"db", "lease", flipBit},
		"empty lease":      {"db", "lease", func([]byte) []byte { return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := repairParty(t, 3)
				p.until(time.Minute, "a lease file", func() bool { _, err := p.fs["n1@sim"].Stat("db/lease"); return err == nil })
				spoil(t, p.shutDown("n1@sim"), c.dir, c.part, c.change)
				wantRepair(t, p, "n1@sim")
			})
		})
	}
}

func TestRepairWaitsUntilSafe(t *testing.T) {
	damage := func(t *testing.T, p *party, name string) {
		spoil(t, p.shutDown(name), "db/state", "marker.manifest", nil)
	}
	for name, test := range map[string]func(*testing.T){
		"single node": func(t *testing.T) {
			p := repairParty(t, 1)
			damage(t, p, "n1@sim")
			wantNoRepair(t, p, "n1@sim", adviceAlone)
		},
		"another is down": func(t *testing.T) {
			p := repairParty(t, 3)
			damage(t, p, "n1@sim")
			p.sim.Isolate("n2@sim")
			wantNoRepair(t, p, "n1@sim", "start the missing nodes")
			time.AfterFunc(2*time.Second, p.sim.HealAll)
			wantRepair(t, p, "n1@sim")
		},
		"two are damaged": func(t *testing.T) {
			p := repairParty(t, 3)
			damage(t, p, "n1@sim")
			damage(t, p, "n2@sim")
			wantNoRepair(t, p, "n1@sim", "db recover")
			wantNoRepair(t, p, "n2@sim", "db recover")
		},
		"undiscovered damage": func(t *testing.T) {
			p := repairParty(t, 3)
			d := p.dbs["n2@sim"] // the scan opens its tables, so it does not see that spoil replaces them
			it := orPanic(databaseOf(d).state().Reader().NewIter(nil))
			for it.First(); it.Valid(); {
				it.Next()
			}
			want(t, it.Close(), nil)
			spoil(t, databaseOf(d).fs, "db/state", ".sst", flipBit)
			damage(t, p, "n1@sim")
			wantNoRepair(t, p, "n1@sim", "n2@sim: verify")
		},
		"undiscovered damage to a log": func(t *testing.T) {
			p := repairParty(t, 3)
			spoil(t, p.fs["n2@sim"], "db/log", ".sst", flipBit)
			defer spoil(t, p.fs["n2@sim"], "db/log", ".sst", flipBit) // flips it back, because Close reads the table
			damage(t, p, "n1@sim")
			wantNoRepair(t, p, "n1@sim", "n2@sim: verify db/log")
		},
		"one copy": func(t *testing.T) {
			p := repairParty(t, 3)
			partitioned[int, int](t, p.dbs["n1@sim"], "single", Replicas(1))
			damage(t, p, "n1@sim")
			wantNoRepair(t, p, "n1@sim", "[single] have one copy")
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

// With an intact log, the leaders replace the replicas, and the node keeps its number.
func TestRepairOfMissingState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := repairParty(t, 3)
		spoil(t, p.shutDown("n1@sim"), "db/state", "", nil)
		p.start("n1@sim")
		d := p.dbs["n1@sim"]
		p.until(time.Minute, "caught up", func() bool { return internals{}.CaughtUp(d) == nil })
		want(t, orPanic(total(t.Context(), d, partitioned[string, int](t, d, "rows"))), repairRows)
	})
}

// After a crash at any step, the files are either all in place or all kept.
func TestRepairSurvivesCrash(t *testing.T) {
	files := []string{"log", "state", "lease", damageFile}
	for steps, done := 0, false; !done; steps++ {
		mem, left := vfs.NewCrashableMem(), steps
		want(t, errors.Join(mem.MkdirAll("db/damaged/older", 0o700), disk.SyncDir(mem, "")), nil)
		for _, name := range files {
			want(t, disk.Replace(mem, "db", name, nil), nil)
		}
		done = setAside(errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
			left--
			if left < 0 {
				return errorfs.ErrInjected
			}
			return nil
		})), "db") == nil
		for _, fs := range []vfs.FS{mem.CrashClone(vfs.CrashCloneCfg{}), mem} {
			want(t, finishSetAside(fs, "db"), nil)
			dir := "db"
			if done || recordedDamage(fs, "db") == nil {
				dir = "db/damaged"
				want(t, orPanic(fs.List("db")), []string{keptDir})
				want(t, len(orPanic(fs.List(dir))), len(files))
			}
			for _, name := range files {
				if _, err := fs.Stat(fs.PathJoin(dir, name)); err != nil {
					t.Errorf("after %d steps: %v", steps, err)
				}
			}
		}
	}
}

func TestRepairRecordFormat(t *testing.T) {
	var e *damageError
	if err := recordedDamage(vfs.Default, "testdata"); !errors.As(err, &e) {
		t.Fatal(err)
	}
	want(t, fmt.Sprint(e.cluster, e.number), "255 3")
	want(t, fmt.Sprintf(sealFormat, 255, 2, true), string(orPanic(os.ReadFile("testdata/"+sealFile))))
	dir := t.TempDir()
	want(t, recordDamage(vfs.Default, dir, 255, 3, "checksum mismatch"), nil)
	want(t, orPanic(os.ReadFile(dir+"/"+damageFile)), orPanic(os.ReadFile("testdata/"+damageFile)))
}

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A failed store leaves goroutines behind, so this test runs in real time.
func TestRepairWhileRunning(t *testing.T) {
	needs.Time(t)
	p, reports := repairParty(t, 3), make(chan Damage, 100)
	p.opts.OnDamage = func(d Damage) { reports <- d }
	spoil(t, p.shutDown("n1@sim"), "db/state", ".sst", flipBit)
	p.start("n1@sim")
	d := p.dbs["n1@sim"]
	it := orPanic(databaseOf(d).state().Reader().NewIter(nil))
	for it.First(); it.Valid(); {
		it.Next()
	}
	if it.Close() != nil { // otherwise Start has come across the damage
		want(t, (<-reports).Restart, true)
		want(t, errors.Is(d.Err(), ErrDamaged) && errors.Is(d.Err(), ErrDead), true)
	} else {
		t.Log("repaired during Start")
	}
	p.shutDown("n1@sim")
	wantRepair(t, p, "n1@sim")
}
