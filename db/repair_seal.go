// SPDX-License-Identifier: Apache-2.0

package db

// Pebble takes a truncated WAL for a torn write, and a missing lease file looks like that of a new node. Both would
// lose votes silently. So a node notes in sealFile what it has when it starts and stops. The note is a lower bound: it
// stays true if it cannot be updated, or if an older build runs in between.

import (
	"errors"
	"fmt"
	"os"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/db/internal/liveness"
)

const sealFile, sealFormat = "seal", "store %x seals %d lease %t\n"

func (d *database) seal() {
	if n, err := d.log().Seal(); err == nil {
		_, err := d.fs.Stat(d.fs.PathJoin(d.dir, liveness.VotesFile))
		_ = disk.Replace(d.fs, d.dir, sealFile, fmt.Appendf(nil, sealFormat, d.log().ID(), n, err == nil))
	}
}

// checkSeal returns ErrDamaged if the node has less than sealFile says.
func (d *database) checkSeal() error {
	name := d.fs.PathJoin(d.dir, sealFile)
	f, err := d.fs.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	var store, seals uint64
	var lease bool
	if _, err := fmt.Fscanf(f, sealFormat, &store, &seals, &lease); err != nil || store != d.log().ID() {
		return nil // it says nothing about this store
	}
	if have, err := d.log().Seals(); err != nil {
		return err
	} else if have < seals {
		return disk.Damaged(fmt.Errorf("the Raft log has lost its latest writes, according to %s", name))
	}
	if _, err := d.fs.Stat(d.fs.PathJoin(d.dir, liveness.VotesFile)); lease && errors.Is(err, os.ErrNotExist) {
		return disk.Damaged(err)
	}
	return nil
}
