// SPDX-License-Identifier: Apache-2.0

package db

// An external engine has no journal. A follower keeps the version of each row that it has read, and compares digests of
// those with the server's. It lists the keys of the buckets that differ, and reads the rows whose versions do. All that
// is in one snapshot, so the follower never has a row that its digests do not cover.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
)

const (
	// versionPage is how many keys one request lists.
	versionPage = 4096
	// pollRest is how many times as long as the digests took a follower rests, so that it does not saturate the server.
	pollRest = 4
)

var errSnapshotLost = errors.New("a request to the server has failed")

// knownVersions has the versions of the rows of a table as of the last poll.
type knownVersions struct {
	digests external.Digests
	buckets [external.Buckets]map[string]uint64 // by stored key
}

// versionUpdate is what a poll has found: the digests, and the buckets that differ.
type versionUpdate struct {
	digests external.Digests
	buckets map[int]map[string]uint64
	cost    time.Duration // of the digests
}

func (f *follower) pollServer(ctx context.Context) error {
	d := databaseOf(f.table.db)
	known, reported := new(knownVersions), reportedRows{}
	var retries retries
	var lastCost time.Duration
	for {
		var update versionUpdate
		var rows []fetched
		again, err := f.try(ctx, &retries, func(ctx context.Context, progress func()) (err error) {
			update, rows, err = f.poll(ctx, known, progress)
			return err
		})
		if err != nil {
			return err
		}
		if again {
			continue
		}
		if err := f.reportNews(reported.update(rows)); err != nil {
			return err
		}
		known.digests = update.digests
		for bucket, versions := range update.buckets {
			known.buckets[bucket] = versions
		}
		cost := min(update.cost, lastCost) // one slow poll may be due to a pause of the server
		lastCost = update.cost
		if err := d.rest(ctx, max(serverPoll, pollRest*cost)); err != nil {
			return err
		}
	}
}

// poll reads one snapshot. It does not let the view take another, so that its caller counts each failure.
func (f *follower) poll(
	ctx context.Context, known *knownVersions, progress func(),
) (u versionUpdate, rows []fetched, err error) {
	var tried bool
	var failure error
	err = databaseOf(f.table.db).view(ctx, func(tx *Tx) error {
		if tried {
			return fmt.Errorf("%w: %v", errSnapshotLost, failure) // if it were wrapped, the view would run again
		}
		tried = true
		u, failure = f.pollVersions(tx, known, progress)
		if failure == nil {
			rows, failure = f.readUpdate(tx, known, u, progress)
		}
		return failure
	})
	return u, rows, err
}

// pollVersions makes requests that may go through the whole table, so only the context of tx bounds them.
func (f *follower) pollVersions(tx *Tx, known *knownVersions, progress func()) (u versionUpdate, err error) {
	table := f.table.id
	if _, err := tx.use(&f.table.tableRef, txn.MetaGroup); err != nil {
		return u, err
	}
	v := tx.parts[txn.MetaGroup].view.(*serverView) // use has read the mark
	began := time.Now()
	u.digests, err = v.snapshot.Digests(tx.ctx, table)
	if err != nil {
		return u, v.failed(tx.ctx, err)
	}
	u.cost = time.Since(began)
	progress()
	u.buckets = map[int]map[string]uint64{}
	var differing []int
	for bucket, digest := range u.digests {
		if digest != known.digests[bucket] {
			differing = append(differing, bucket)
			u.buckets[bucket] = map[string]uint64{}
		}
	}
	for from := []byte(nil); len(differing) > 0; {
		page, err := v.snapshot.Versions(tx.ctx, table, differing, from, versionPage)
		if err != nil {
			return u, v.failed(tx.ctx, err)
		}
		progress()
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
func (f *follower) readUpdate(
	tx *Tx, known *knownVersions, u versionUpdate, progress func(),
) (rows []fetched, err error) {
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
			progress()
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
		progress()
	}
	for _, r := range wanted {
		rows = append(rows, *r)
	}
	return rows, nil
}
