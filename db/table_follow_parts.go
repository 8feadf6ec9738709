// SPDX-License-Identifier: Apache-2.0

package db

// On the embedded database, a follower reads each group on its own, so one that is slow or unavailable delays no other.
// The invariants:
//
//   - The parts of a follower do not overlap, and each has at most one read that is under way or not yet reported. So
//     no row returns to an earlier state.
//   - A read that fails leaves its work due.
//   - A part is divided after a split, but only between two reads.

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/banyan-go/banyan/db/internal/txn"
)

type partState uint8

const (
	partIdle    partState = iota
	partReading           // a goroutine uses reported and retries
	partRead              // it has rows to report
)

// followedPart is the part of a table that one group had when the part was last idle.
type followedPart struct {
	group       uint64
	first, last uint16 // slots
	state       partState
	due         rowSet
	reported    reportedRows
	retries     retries
	found       []fetched // valid in partRead
}

// partResult is the result of one read of a part.
type partResult struct {
	part  *followedPart
	work  rowSet
	rows  []fetched
	again bool  // the read has failed, and is to be repeated
	err   error // it cannot succeed
}

// partsFollower is a follower on the embedded database.
type partsFollower struct {
	*follower
	parts   []*followedPart // in the order of their slots
	results chan partResult
	reads   sync.WaitGroup
}

func (f *follower) followJournals(ctx context.Context) error {
	d := databaseOf(f.table.db)
	feed, releaseFeed := d.feeds.acquire(f.table)
	defer releaseFeed()
	pending, releaseBacklog := feed.newBacklog()
	defer releaseBacklog()
	p := &partsFollower{follower: f, results: make(chan partResult)}
	p.parts = p.partsWithin(d.layout.get(), 0, math.MaxUint16)
	defer p.reads.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		taken, scanDue := feed.take(pending)
		p.distribute(taken)
		p.startReads(ctx)
		select {
		case <-pending.changed:
		case <-scanDue:
		case r := <-p.results:
			if err := p.receive(r); err != nil {
				return err
			}
		case <-d.closed:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// partsWithin returns a new part for each group of the table that begins in a range of slots.
func (f *partsFollower) partsWithin(layout *txn.Layout, from, to uint16) (parts []*followedPart) {
	for _, group := range f.table.groups(layout) {
		if first, last := layout.Slots(group); from <= first && first <= to {
			parts = append(parts, &followedPart{group: group, first: first, last: last, reported: reportedRows{}})
		}
	}
	slices.SortFunc(parts, func(a, b *followedPart) int { return int(a.first) - int(b.first) })
	return parts
}

// partOf returns the part of a stored key of the table.
func partOf(parts []*followedPart, key string) *followedPart {
	slot := binary.BigEndian.Uint16([]byte(key[1:3]))
	return parts[sort.Search(len(parts)-1, func(i int) bool { return slot <= parts[i].last })]
}

// distribute makes rows due in their parts. If that takes too much memory, the parts that have the most will scan.
func (f *partsFollower) distribute(rows rowSet) {
	scans, size := rows.all, 0
	for key := range rows.keys {
		partOf(f.parts, key).due.add(key)
	}
	for _, p := range f.parts {
		size += p.due.bytes
	}
	for _, p := range f.parts {
		if rows.all || size > maxBacklogBytes && p.due.bytes > maxBacklogBytes/len(f.parts) {
			p.due, scans = rowSet{all: true}, true
		}
	}
	if scans {
		databaseOf(f.table.db).feeds.scans.Add(1)
	}
}

// divide replaces the idle parts whose groups have split.
func (f *partsFollower) divide(layout *txn.Layout) {
	for i := 0; i < len(f.parts); i++ {
		old := f.parts[i]
		if _, last := layout.Slots(old.group); old.state != partIdle || last >= old.last {
			continue
		}
		parts := f.partsWithin(layout, old.first, old.last)
		for _, p := range parts {
			p.due.all = old.due.all
		}
		for key := range old.due.keys {
			partOf(parts, key).due.add(key)
		}
		for key, hash := range old.reported {
			partOf(parts, key).reported[key] = hash
		}
		f.parts = slices.Replace(f.parts, i, i+1, parts...)
	}
}

// startReads starts a read in each idle part that has rows due.
func (f *partsFollower) startReads(ctx context.Context) {
	f.divide(databaseOf(f.table.db).layout.get())
	for _, p := range f.parts {
		if p.state != partIdle {
			continue
		}
		if !p.due.all && (len(p.due.keys) == 0 || !f.begun) { // the first read is a scan
			continue
		}
		r := partResult{part: p, work: p.due}
		p.state, p.due = partReading, rowSet{}
		f.reads.Go(func() {
			r.again, r.err = f.try(ctx, &p.retries, func(ctx context.Context, progress func()) (err error) {
				if r.work.all {
					r.rows, err = f.scan(ctx, p, progress)
				} else {
					r.rows, err = f.fetch(ctx, r.work.keys, progress)
				}
				return err
			})
			select {
			case f.results <- r:
			case <-ctx.Done():
			}
		})
	}
}

// receive accepts a result and all others that are ready, and reports their rows. The first report waits for all parts.
func (f *partsFollower) receive(r partResult) error {
	for more := true; more; {
		if r.err != nil {
			return r.err
		}
		r.part.accept(r)
		select {
		case r = <-f.results:
		default:
			more = false
		}
	}
	if !f.begun && slices.ContainsFunc(f.parts, func(p *followedPart) bool { return p.state != partRead }) {
		return nil
	}
	var news []fetched
	for _, p := range f.parts {
		if p.state == partRead {
			news = append(news, p.reported.update(p.found)...)
			p.state, p.found = partIdle, nil
		}
	}
	return f.reportNews(news)
}

func (p *followedPart) accept(r partResult) {
	if !r.again {
		p.state, p.found = partRead, r.rows
		return
	}
	p.state = partIdle
	if r.work.all {
		p.due = r.work
	}
	for key := range r.work.keys {
		p.due.add(key)
	}
}

func (f *partsFollower) fetch(ctx context.Context, keys map[string]bool, progress func()) (rows []fetched, _ error) {
	var stored [][]byte
	for key := range keys {
		stored = append(stored, []byte(key))
	}
	for batch := range slices.Chunk(stored, fetchBatch) {
		found, err := f.table.fetch(ctx, batch)
		if err != nil {
			return nil, err
		}
		rows = append(rows, found...)
		progress()
	}
	return rows, nil
}

// scan returns the rows of a part that differ from the reported ones. A view of several parts would hold up their
// writers, and the journals have whatever changes meanwhile.
func (f *partsFollower) scan(ctx context.Context, p *followedPart, progress func()) (rows []fetched, _ error) {
	var missing reportedRows
	err := databaseOf(f.table.db).view(ctx, func(tx *Tx) error {
		missing, rows = maps.Clone(p.reported), nil
		tx.only = func(g uint64) bool { // it may have split since
			first, _ := tx.layout().Slots(g)
			return p.first <= first && first <= p.last
		}
		return f.table.scan(tx, bounds{}, false, func(r row) bool {
			progress()
			delete(missing, string(r.key))
			if p.reported.isNews(fetched{key: r.key, value: r.value}) {
				rows = append(rows, fetched{key: bytes.Clone(r.key), value: bytes.Clone(r.value)})
			}
			return true
		})
	})
	for key := range missing {
		rows = append(rows, fetched{key: []byte(key), deleted: true})
	}
	return rows, err
}
