// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"math"
	"reflect"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/external"
)

func init() {
	dbhook.Hooks = dbhook.API[*DB, *Tx]{
		Upgraded:        func(d *DB) bool { return d.version() >= txn.VersionShards },
		ConfirmUpgraded: confirmUpgraded,
		SeedTokens:      func(ctx context.Context, d *DB) error { return seedTokens(ctx, d, false) },
		RaiseTokens:     func(ctx context.Context, d *DB) error { return seedTokens(ctx, d, true) },
		Narrow:          func(tx *Tx) { tx.narrow = true },
		Lazy:            func(tx *Tx) { tx.lazy = true },
		SQL:             sqlEngine,
		Exec:            func(tx *Tx, list []external.Statement) { tx.statements = list },
		EncodePuts:      encodePuts,
		Leads:           leads,
		Submit:          submit,
		Reached:         reached,
		ResolvePrepared: resolvePrepared,
		CanSplit:        func(d *DB) bool { return d.version() >= txn.VersionSplits },
		Group:           func(d *DB, slot int) uint64 { return d.layout.get().GroupOfSlot(uint16(slot)) },
		GroupIn:         func(tx *Tx, slot int) uint64 { return tx.layout().GroupOfSlot(uint16(slot)) },
		Glance:          glance,
		Snapshot:        snapshot,
		NewBackupChain:  newBackupChain,
		Holders:         groupHolders,
		SetStopping:     setStopping,
		CaughtUp:        caughtUp,
		Removed:         removed,
		FreeSpace:       freeSpace,
		DiskSize:        diskSize,
		Unavailable:     unavailable,
		Discovery:       func(d *DB) dbhook.Discovery { return d.server.leases },
		Identity:        func(d *DB) uint64 { return d.server.rpc.cluster },
		Oldest:          oldest,
		DecodeKey:       decodeKey,
		Counts:          counts,
		Partition:       func(slot int) []byte { return partitions()[slot] },
	}
	dbhook.InMemory = inMemory
	dbhook.StartExternal = dbhook.StartFunc[*banyan.Node, external.Options, *DB](startExternal)
}

func counts(d *DB) (c dbhook.Counts) {
	if d.server == nil {
		c.Entries, c.Syncs, c.Frames = d.host().Counts()
	}
	return c
}

func freeSpace(d *DB) uint64 {
	if d.fs != nil {
		if usage, err := d.fs.GetDiskUsage(d.dir); err == nil && usage.TotalBytes > 0 {
			return usage.AvailBytes
		}
	}
	return math.MaxUint64
}

func diskSize(d *DB) uint64 {
	if d.fs != nil {
		if usage, err := d.fs.GetDiskUsage(d.dir); err == nil {
			return usage.TotalBytes
		}
	}
	return 0
}

func unavailable(d *DB) error {
	if d.server == nil || d.server.leases.ctx.Err() != nil {
		return nil
	}
	return d.server.leases.trouble()
}

func oldest(d *DB) string {
	for _, l := range d.server.leases.known() {
		if l.Left > 0 {
			return l.Node
		}
	}
	return ""
}

var keyCodecs sync.Map // reflect.Type to keyCodec

func decodeKey(stored []byte, into any) bool { //lint:any a pointer to the key of a table
	v := reflect.ValueOf(into).Elem()
	codec, ok := keyCodecs.Load(v.Type())
	if !ok {
		made, err := keyCodecOf(v.Type())
		if err != nil {
			return false
		}
		codec, _ = keyCodecs.LoadOrStore(v.Type(), made)
	}
	rest, err := codec.(keyCodec).cut(stored, v)
	return err == nil && len(rest) == 0
}

func inMemory() dbhook.StartFunc[*banyan.Node, Options, *DB] {
	fs := vfs.NewMem()
	return func(ctx context.Context, node *banyan.Node, o Options) (*DB, error) {
		o.Dir = "db"
		return start(ctx, node, fs, o)
	}
}

// foundingTime bounds the wait for the other founders of a new database to report their builds.
const foundingTime = 2 * time.Second

func confirmUpgraded(ctx context.Context, d *DB) (bool, error) {
	if d.version() >= txn.VersionShards {
		return true, nil
	}
	for began, attempt := time.Now(), 0; ; attempt++ {
		var row versionRow
		err := d.View(ctx, func(tx *Tx) (err error) {
			row, err = versionTable.Get(tx, versionKey)
			return err
		})
		if err == nil && row.Founders > 0 {
			row, err = d.advanceVersion(ctx, versionRow.withoutWait)
		}
		if err != nil || row.Founders == 0 || time.Since(began) > foundingTime {
			return row.Now >= txn.VersionShards, err
		}
		if err := d.pause(ctx, attempt); err != nil {
			return false, err
		}
	}
}

func seedTokens(ctx context.Context, d *DB, again bool) error {
	return d.Update(ctx, func(tx *Tx) error {
		_, seeded, err := tokensTable.Lookup(tx, tokensKey)
		if err != nil || seeded && !again {
			return err
		}
		_, _, old, err := versions(tx, txn.VersionHolds)
		if err != nil || len(old) > 0 { // builds of version 0 do not add the offset
			return err
		}
		return raiseTokens(tx, time.Now())
	})
}

func reached(d *DB, group uint64) uint64 {
	if d.server != nil { // Dirty reads the newest row
		return math.MaxUint64
	}
	if store, here := d.replica(group); here {
		return store.Reached(group)
	}
	return 0
}

func glance(ctx context.Context, d *DB, slots []int, fn func(*Tx) error) error {
	if !d.users.enter() {
		return ErrClosed
	}
	defer d.users.leave()
	tx := &Tx{db: d, ctx: ctx, readOnly: true, stale: true}
	defer tx.end()
	if d.server != nil {
		return fn(tx)
	}
	wanted := map[uint64]bool{}
	for _, g := range tx.layout().Groups(txn.Disk) {
		_, wanted[g] = d.replica(g)
	}
	for _, slot := range slots {
		wanted[tx.layout().GroupOfSlot(uint16(slot))] = true
	}
	tx.only = func(group uint64) bool { return wanted[group] }
	err := fn(tx)
	for _, p := range tx.sorted() {
		if err == nil { // writes the rows of transactions whose coordinator has failed, for the next call
			_, err = tx.seen(p)
		}
	}
	return err
}

func snapshot(ctx context.Context, d *DB, fn func(*Tx, func() error) error) error {
	if !d.users.enter() {
		return ErrClosed
	}
	defer d.users.leave()
	tx, err := d.freeze(ctx)
	if err != nil {
		return err
	}
	defer tx.end()
	touched := time.Now()
	return fn(tx, func() error {
		if tx.forgetReads(); time.Since(touched) < touchEvery {
			return ctx.Err()
		}
		touched = time.Now()
		return tx.touch()
	})
}

func groupHolders(d *DB) map[uint64][]string {
	if d.member == nil {
		return nil
	}
	return d.member.roster().holders()
}

func setStopping(d *DB, on bool) {
	switch m := d.member; {
	case m == nil || m.phase() == stopped:
	case on:
		m.setPhase(stopping)
	case m.phase() == stopping:
		m.setPhase(serving)
	}
}

func caughtUp(d *DB) error {
	if d.member == nil {
		return unavailable(d)
	}
	return d.member.caughtUp()
}

func removed(d *DB) <-chan struct{} {
	if d.server != nil {
		return d.server.rpc.leaving.Done()
	}
	if d.member == nil {
		return nil
	}
	return d.member.leaving.Done()
}

func resolvePrepared(ctx context.Context, d *DB) error {
	if d.server != nil {
		return nil
	}
	ctx, cancel := d.limit(ctx)
	defer cancel()
	for _, group := range d.layout.get().Groups(txn.Disk) {
		if err := d.txns().Drain(ctx, group); err != nil {
			return err
		}
	}
	return nil
}

// partitions holds, for each slot, the smallest 32-bit number that hashes to it. Stored rows depend on it.
var partitions = sync.OnceValue(func() *[dbhook.Slots][]byte {
	var keys [txn.Slots][]byte
	var key [4]byte
	for n, missing := uint32(0), len(keys); missing > 0; n++ {
		binary.BigEndian.PutUint32(key[:], n)
		if slot := txn.PartSlot(txn.Disk, key[:]); keys[slot] == nil {
			keys[slot] = binary.BigEndian.AppendUint32(nil, n)
			missing--
		}
	}
	return &keys
})
