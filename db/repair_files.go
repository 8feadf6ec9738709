// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/db/internal/liveness"
)

// The names that a repair uses in a node's directory.
const (
	damageFile = "needs-repair" // "CLUSTER NUMBER\nCAUSE\n"; the stores are not opened while it exists
	movingDir  = "damaged.new"  // its creation commits the repair; it becomes keptDir when it is complete
	keptDir    = "damaged"      // the files that the latest repair has replaced
)

func recordDamage(fs vfs.FS, dir string, cluster, number uint64, cause string) error {
	cause = strings.ReplaceAll(cause, ErrDamaged.Error()+": ", "")
	return disk.Replace(fs, dir, damageFile, fmt.Appendf(nil, "%016x %d\n%s\n", cluster, number, cause))
}

// recordedDamage returns the damageError that recordDamage has stored, or nil.
func recordedDamage(fs vfs.FS, dir string) error {
	name := fs.PathJoin(dir, damageFile)
	f, err := fs.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 4096))
	if err != nil {
		return err
	}
	identity, cause, _ := strings.Cut(strings.TrimSpace(string(b)), "\n")
	e := &damageError{recorded: true, error: fmt.Errorf("%w: %s (recorded in %s)", ErrDamaged, cause, name)}
	_, _ = fmt.Sscanf(identity, "%x %d", &e.cluster, &e.number) // otherwise the node's name identifies it
	return e
}

// setAside moves the node's stores to keptDir, replacing those of an earlier repair.
func setAside(fs vfs.FS, dir string) error {
	if err := removeKept(fs, dir); err != nil {
		return err
	}
	if err := fs.MkdirAll(fs.PathJoin(dir, movingDir), 0o700); err != nil {
		return err
	}
	return finishSetAside(fs, dir)
}

// finishSetAside completes a setAside that has begun, also after a crash.
func finishSetAside(fs vfs.FS, dir string) error {
	moving := fs.PathJoin(dir, movingDir)
	if _, err := fs.Stat(moving); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := disk.SyncDir(fs, dir); err != nil {
		return err
	}
	// The log has the node's identity. It goes first, so that not even an older build finds that without the votes.
	for _, name := range []string{"log", liveness.VotesFile, "state", sealFile, damageFile} {
		err := fs.Rename(fs.PathJoin(dir, name), fs.PathJoin(moving, name))
		if err == nil || errors.Is(err, os.ErrNotExist) {
			err = errors.Join(disk.SyncDir(fs, moving), disk.SyncDir(fs, dir))
		}
		if err != nil {
			return err
		}
	}
	if err := fs.Rename(moving, fs.PathJoin(dir, keptDir)); err != nil {
		return err
	}
	return disk.SyncDir(fs, dir)
}

func removeKept(fs vfs.FS, dir string) error {
	return errors.Join(fs.RemoveAll(fs.PathJoin(dir, keptDir)), disk.SyncDir(fs, dir))
}

// hasKept reports whether the directory may have files that a repair has replaced.
func (d *database) hasKept() bool {
	_, err := d.fs.Stat(d.fs.PathJoin(d.dir, keptDir))
	return !errors.Is(err, os.ErrNotExist)
}

// eraseKept deletes the files that a repair has replaced. It fails until the repair is complete.
func (d *database) eraseKept() error {
	if !d.hasKept() {
		return nil
	}
	if err := (internals{}).CaughtUp(d.DB); err != nil {
		return fmt.Errorf("its damaged files are kept until the repair is complete: %w", err)
	}
	return removeKept(d.fs, d.dir)
}

// checkRepairSpace returns an error if a new copy of the state would not fit alongside the damaged one.
func checkRepairSpace(fs vfs.FS, dir string) error {
	need, state := uint64(32<<20), fs.PathJoin(dir, "state")
	names, _ := fs.List(state) // it may be missing
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(state, name)); err == nil {
			need += uint64(info.Size())
		}
	}
	if usage, err := fs.GetDiskUsage(dir); err == nil && usage.TotalBytes > 0 && usage.AvailBytes < need {
		return fmt.Errorf("a second copy needs %d MiB of free space: enlarge the volume", need>>20+1)
	}
	return nil
}
