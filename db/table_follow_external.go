// SPDX-License-Identifier: Apache-2.0

package db

// An external engine has no journal. A follower keeps the version of each row that it has read, and compares digests of
// those with the server's. It lists the keys of the buckets that differ, and reads the rows whose versions do. All that
// is in one snapshot, so the follower never has a row that its digests do not cover.

import (
	"bytes"
	"context"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
)

// versionPage is how many keys one request lists.
const versionPage = 4096

// knownVersions has the versions of the rows of a table as of the last poll.
type knownVersions struct {
	digests external.Digests
	buckets [external.Buckets]map[string]uint64 // by stored key
}

// versionUpdate is what a poll has found: the digests, and the buckets that differ.
type versionUpdate struct {
	digests external.Digests
	buckets map[int]map[string]uint64
}

func (f *follower) pollServer(ctx context.Context) error {
	d := databaseOf(f.table.db)
	known := new(knownVersions)
	for {
		var update versionUpdate
		err := f.step(ctx, func(ctx context.Context) (rows []fetched, err error) {
			err = d.view(ctx, func(tx *Tx) (err error) {
				if update, err = f.pollVersions(tx, known); err != nil {
					return err
				}
				rows, err = f.readUpdate(tx, known, update)
				return err
			})
			return rows, err
		})
		if err != nil {
			return err
		}
		known.digests = update.digests
		for bucket, versions := range update.buckets {
			known.buckets[bucket] = versions
		}
		if err := d.rest(ctx, serverPoll); err != nil {
			return err
		}
	}
}

func (f *follower) pollVersions(tx *Tx, known *knownVersions) (u versionUpdate, err error) {
	table := f.table.id
	if _, err := tx.use(&f.table.tableRef, txn.MetaGroup); err != nil {
		return u, err
	}
	v := tx.parts[txn.MetaGroup].view.(*serverView) // use has read the mark
	err = v.read(tx.ctx, func(ctx context.Context, _ external.Reader) (err error) {
		u.digests, err = v.snapshot.Digests(ctx, table)
		return err
	})
	if err != nil {
		return u, err
	}
	u.buckets = map[int]map[string]uint64{}
	var differing []int
	for bucket, digest := range u.digests {
		if digest != known.digests[bucket] {
			differing = append(differing, bucket)
			u.buckets[bucket] = map[string]uint64{}
		}
	}
	for from := []byte(nil); len(differing) > 0; {
		var page []external.Row
		err := v.read(tx.ctx, func(ctx context.Context, _ external.Reader) (err error) {
			page, err = v.snapshot.Versions(ctx, table, differing, from, versionPage)
			return err
		})
		if err != nil {
			return u, err
		}
		for _, r := range page {
			u.buckets[external.BucketOf(r.Version)][string(append(txn.Prefix(r.Slot, table), r.Bytes...))] = r.Version
		}
		if len(page) < versionPage {
			break
		}
		from = append(bytes.Clone(page[len(page)-1].Bytes), 0)
	}
	return u, nil
}

// readUpdate returns the rows that an update has added, changed or deleted.
func (f *follower) readUpdate(tx *Tx, known *knownVersions, u versionUpdate) (rows []fetched, err error) {
	written := map[string]bool{}
	for bucket, versions := range u.buckets {
		for key, version := range versions {
			if known.buckets[bucket][key] != version {
				written[key] = true
			}
		}
	}
	for bucket, versions := range u.buckets {
		for key := range known.buckets[bucket] {
			if versions[key] == 0 && !written[key] {
				rows = append(rows, fetched{key: []byte(key), deleted: true})
			}
		}
	}
	if !f.begun { // all rows are new, and a scan reads large ones in fewer requests
		err := f.table.scan(tx, bounds{}, false, func(r row) bool {
			rows = append(rows, fetched{key: bytes.Clone(r.key), value: bytes.Clone(r.value)})
			return true
		})
		return rows, err
	}
	var wanted []*fetched
	for key := range written {
		wanted = append(wanted, &fetched{key: []byte(key)})
	}
	for batch := range slices.Chunk(wanted, fetchBatch) {
		if err := f.table.fill(tx, batch); err != nil {
			return nil, err
		}
	}
	for _, r := range wanted {
		rows = append(rows, *r)
	}
	return rows, nil
}
