// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// ErrDamaged marks errors that reopening cannot fix, because a file is corrupt, truncated or missing.
var ErrDamaged = errors.New("a database file is damaged")

// Damaged marks err with ErrDamaged.
func Damaged(err error) error {
	if errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// unmarkedDamage has the texts of the errors for damage that pebble does not mark as corruption.
var unmarkedDamage = []string{
	"object size mismatch", "unknown to the objstorage provider", "manifest file", "comparer name from file",
	"merger name from file", "pebble/record",
}

// classify marks an error of pebble if it reports damage. A full or failing disk is not damage.
func classify(err error) error {
	var errno syscall.Errno
	if err == nil || errors.As(err, &errno) && !errors.Is(errno, fs.ErrNotExist) {
		return err
	}
	mentions := func(text string) bool { return strings.Contains(err.Error(), text) }
	if pebble.IsCorruptionError(err) || errno != 0 && mentions("could not open manifest") ||
		errno == 0 && slices.ContainsFunc(unmarkedDamage, mentions) {
		return Damaged(err)
	}
	return err
}

// checkFiles detects losses that pebble would accept. Without the marker of the manifest it would create a new store
// and delete the tables. Without a WAL it would forget the latest writes.
func (g *Guard) checkFiles() error {
	names, _ := g.List(g.dir) // pebble creates the directory, or reports the error
	has := func(part string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, part) })
	}
	switch {
	case !has(".sst"):
	case !has("marker.manifest."):
		return Damaged(errors.New("the marker of the manifest is missing"))
	case g.hasWAL && !has(".log"):
		return Damaged(errors.New("the write-ahead log is missing"))
	}
	return nil
}

// Verify checks the checksums of all tables, bypassing the block cache. The store keeps running if it finds damage.
func (l Life) Verify(ctx context.Context) error {
	tables, err := l.tableFiles()
	if err != nil {
		return err
	}
	for _, name := range tables {
		if err := ctx.Err(); err != nil {
			return err
		}
		if bad := l.verifyTable(ctx, name); bad != nil {
			// A compaction may have replaced the table, and has then checked what it kept.
			if now, err := l.tableFiles(); err != nil || slices.Contains(now, name) {
				return fmt.Errorf("verify %s: %w", name, classify(bad))
			}
		}
	}
	return l.Err()
}

func (l Life) tableFiles() (names []string, err error) {
	if err := l.Err(); err != nil {
		return nil, err
	}
	if err := l.Enter(); err != nil {
		return nil, err
	}
	defer l.Leave()
	levels, err := l.db.SSTables()
	for _, t := range slices.Concat(levels...) {
		names = append(names, l.guard.PathJoin(l.guard.dir, t.BackingSSTNum.String()+".sst"))
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (l Life) verifyTable(ctx context.Context, name string) error {
	f, err := l.guard.Open(name)
	if err != nil {
		return err
	}
	file, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(ctx, file, l.guard.reading)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}
