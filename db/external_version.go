// SPDX-License-Identifier: Apache-2.0

package db

// The version of a database on an external engine rises as that of the embedded one does. Nodes have no numbers there,
// so buildsTable has a row for each incarnation, which is written together with its row in livesTable. An incarnation
// without one is of 116a1a9d.

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// checkVersion records the version of a new database, and refuses one of a newer build.
func (s *server) checkVersion(ctx context.Context) error {
	return untilSettled(ctx, s.db, func(tx *Tx) error {
		_, exists, err := versionTable.Lookup(tx, versionKey)
		if err != nil {
			return err
		}
		if exists {
			return s.readVersion(tx)
		}
		return errors.Join(putVersion(tx, versionRow{Now: newestVersion}), raiseTokens(tx, time.Now()))
	})
}

// readVersion learns the version, and returns an error if this build cannot read it.
func (s *server) readVersion(tx *Tx) error {
	row, err := versionTable.Get(tx, versionKey)
	if err != nil {
		return err
	}
	if row.Now > newestVersion {
		return fmt.Errorf("%w: %s has version %d, and this build reads %d: update the node",
			ErrOldBuild, s.engine.Name(), row.Now, newestVersion)
	}
	s.db.learnVersion(row.Now)
	return nil
}

// tellBuild records what a new incarnation can read. The database may have been upgraded while the node had no lease.
func (s *server) tellBuild(tx *Tx, id uint64) error {
	if err := s.readVersion(tx); err != nil {
		return err
	}
	return buildsTable.Put(tx, id, buildRow{RAM: id, Reads: newestVersion})
}

// putTokens writes the row that every admission of a node reads. 116a1a9d checks the version only when it starts, and
// may have been without a lease during the upgrade. So from then on the row has a form that it cannot read.
func putTokens(tx *Tx, row tokensRow) error {
	if databaseOf(tx.db).server == nil {
		return tokensTable.Put(tx, tokensKey, row)
	}
	version, err := versionTable.Get(tx, versionKey)
	if err != nil {
		return err
	}
	if version.Now < txn.VersionTables {
		return tokensTable.Put(tx, tokensKey, row)
	}
	value, err := codec.MarshalWithin(reflect.ValueOf(row), codec.Limit{})
	if err != nil {
		return err
	}
	return tx.write(txn.Write{Key: tokensTable.at(tokensKey), Value: value})
}

// livingNodes returns the incarnations that are up, in the form that readsOf takes.
func livingNodes(tx *Tx) (rows []nodeRow, _ error) {
	for r, err := range livesTable.All(tx, Range[uint64]{}) {
		if err != nil {
			return nil, err
		}
		if r.Value.State == liveness.Up {
			rows = append(rows, nodeRow{number: r.Key, ram: r.Key, name: banyan.Atom(r.Value.Name)})
		}
	}
	return rows, nil
}

// serverUpgradeEvery is how often a node checks what the others can read, until the database has the newest version.
const serverUpgradeEvery = time.Minute

// awaitUpgrade raises the version a day after the last node of an older build has left. Every node does this, because
// the oldest one may be of such a build.
func (l *serverLeases) awaitUpgrade() {
	d, m := l.s.db, l.s.rpc
	for d.rest(l.ctx, serverUpgradeEvery) == nil && d.version() < newestVersion {
		ctx, cancel := context.WithTimeout(l.ctx, patience)
		row, err := d.advanceVersion(ctx, m.nextVersion) // an outage is reported elsewhere
		cancel()
		if err == nil && row.Now == newestVersion {
			logqueue.Of(m.node).Info("database upgraded: older builds can no longer open it", "version", row.Now)
		}
	}
}
