// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// holdAfter is how often a view has been in vain when writers are held up for it.
const holdAfter = 4

// longScanTime is after how long a scan that was in vain holds up writers at once. Another pass without that would
// probably fail too, and cost more than the hold.
const longScanTime = 100 * time.Millisecond

// hasScanned reports whether the transaction has gone through a range.
func (tx *Tx) hasScanned() bool {
	for _, p := range tx.parts {
		if len(p.scans) > 0 {
			return true
		}
	}
	return false
}

// groups are those that the transaction has read in, or tried to.
func (tx *Tx) groups() (list []uint64) {
	for _, p := range tx.sorted() {
		list = append(list, p.group)
	}
	return list
}

// openStill opens the views of some groups at one moment. False: somebody has ended that moment before it was over.
func (tx *Tx) openStill() (held bool, err error) {
	for _, g := range tx.still { // the map is not written by several goroutines
		if _, err := tx.part(g); err != nil {
			return false, err
		}
	}
	held, err = databaseOf(tx.db).txns().Moment(tx.ctx, tx.still, func(ctx context.Context, group uint64, here bool) error {
		p := tx.parts[group]
		err := tx.openView(ctx, p, here)
		p.still = err == nil
		return err
	})
	if errors.Is(err, errViewOver) {
		return false, nil
	}
	return held, err
}

// atOneMoment reports whether all that was read is of the moment of openStill.
func (tx *Tx) atOneMoment() bool {
	for _, p := range tx.parts {
		if p.view != nil && !p.still {
			return false
		}
	}
	return len(tx.still) > 0
}

// maxConcurrentReads bounds the pages that are under way to one reader.
const maxConcurrentReads = 32

// concurrently calls read for each number below n, so that the round trips to other nodes overlap. It returns the
// first error.
func (tx *Tx) concurrently(n int, read func(ctx context.Context, i int) error) error {
	slots := make(chan struct{}, maxConcurrentReads)
	return eachConcurrently(tx.ctx, n, func(ctx context.Context, i int) error {
		slots <- struct{}{}
		defer func() { <-slots }()
		return read(ctx, i)
	})
}

// firstFarPages reads the first pages of ranges in views that other nodes keep, all at once. The other elements are
// nil, and so is the result if there is nothing to gain.
func (tx *Tx) firstFarPages(parts []*part, ranges []txn.Scan, backward bool) ([]*[]run, error) {
	var far []int
	for i, p := range parts {
		if _, ok := p.view.(*farView); ok && !slices.Contains(parts[:i], p) { // a view serves one call at a time
			far = append(far, i)
		}
	}
	if len(far) < 2 {
		return nil, nil
	}
	pages := make([]*[]run, len(ranges))
	return pages, tx.concurrently(len(far), func(ctx context.Context, n int) error {
		i := far[n]
		runs, err := parts[i].view.page(ctx, ranges[i], backward, firstPage)
		pages[i] = &runs
		return err
	})
}
