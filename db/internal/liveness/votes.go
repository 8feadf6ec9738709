// SPDX-License-Identifier: Apache-2.0

package liveness

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/db/internal/lease"
)

// votes is the file in which this node's grants are written down: a voter must not forget them. It is replaced as a whole, so a write that failed
// has left what was there, and may be tried again.
type votes struct {
	fs  vfs.FS
	dir string
}

const votesName = "lease"

// VotesFile is the file in a node's directory that has its votes on leases.
const VotesFile = votesName

// CheckVotes returns disk.ErrDamaged if VotesFile is corrupt or empty.
func CheckVotes(fs vfs.FS, dir string) error {
	saved, err := votes{fs, dir}.load()
	if err != nil || saved == nil {
		return err
	}
	if _, err := lease.New(lease.Config{Node: 1}, 1, saved); len(saved) == 0 || errors.Is(err, lease.ErrSaved) {
		return disk.Damaged(fmt.Errorf("%s: %w", fs.PathJoin(dir, votesName), lease.ErrSaved))
	}
	return nil
}

// load gives what was saved last; nil if there is nothing.
func (v votes) load() ([]byte, error) {
	f, err := v.fs.Open(v.fs.PathJoin(v.dir, votesName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// save returns when b is durable.
func (v votes) save(b []byte) error { return disk.Replace(v.fs, v.dir, votesName, b) }
