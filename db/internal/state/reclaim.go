// SPDX-License-Identifier: Apache-2.0

package state

// A scan steps over tombstones and old versions until a compaction drops them, and pebble flushes and compacts only as
// more is written. So readers report wasteful scans, and one goroutine, which exists only while there are any, repeats
// these steps:
//
//  1. It pauses, so that the deletion can finish and older snapshots close. The pause grows from round to round and
//     with the duration of the last one, because a busy queue makes new tombstones at once.
//  2. It repeats each scan on the newest state, and forgets those that have become cheap. The others yield the spans
//     that they crossed, which may be a tiny part of their range, or belong to another table.
//  3. It compacts the worst spans. Pebble flushes the memtable first if that overlaps them.
//
// Pebble may move an sstable to the bottom level with its tombstones. It rewrites that one on its own if they exceed a
// tenth of the entries. Otherwise they stay until newer data overlaps it, so a scan gets a limited number of rounds.

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

const (
	minReclaimPause = 2 * time.Second
	maxReclaimPause = 2 * time.Minute
	// pausePerWork limits the rounds to 2% of the time, also beyond maxReclaimPause.
	pausePerWork = 50

	maxReportedScans = 64
	roundsPerReport  = 3
	// A round repeats scans until they have skipped maxRoundSkipped entries, and compacts up to maxRoundSpans spans.
	maxRoundSkipped = 4 << 20
	maxRoundSpans   = 8
)

// reclaimer is the state of that goroutine.
type reclaimer struct {
	written atomic.Uint64 // the sequence number of a recent batch

	mu      sync.Mutex // a leaf
	scans   map[scanKey]*reportedScan
	stopped bool
	// These are nil while there is no goroutine.
	stop  chan struct{}
	abort context.CancelFunc // stops waiting for a compaction
	done  chan struct{}
}

type scanKey struct {
	from, to string
	backward bool
}

type reportedScan struct {
	Scan
	key    scanKey
	rounds int // how many it has had; only the goroutine uses it
}

// Reclaim makes a scan that was [Wasteful] cheap again, in the background. It keeps the keys of scan.
func (s *Store) Reclaim(scan Scan) {
	r := &s.reclaimer
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.manual || r.stopped {
		return
	}
	if r.done == nil {
		if s.Enter() != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		r.scans = map[scanKey]*reportedScan{}
		r.stop = make(chan struct{})
		r.abort = cancel
		r.done = make(chan struct{})
		go s.runReclaimer(ctx, r.stop, r.done)
	}
	bounds := scan.bounds()
	key := scanKey{string(bounds.From), string(bounds.To), scan.Backward}
	if r.scans[key] == nil && len(r.scans) == maxReportedScans {
		for other := range r.scans { // it is reported again if it is repeated
			delete(r.scans, other)
			break
		}
	}
	r.scans[key] = &reportedScan{Scan: scan, key: key}
}

func (s *Store) runReclaimer(ctx context.Context, stop <-chan struct{}, done chan<- struct{}) {
	defer close(done)
	defer s.Leave()
	var failure error // the guard reports it to the store's owner
	defer s.guard.Recover(&failure)
	var worked time.Duration
	for backoff := minReclaimPause; ; backoff = min(2*backoff, maxReclaimPause) {
		written := s.reclaimer.written.Load()
		select {
		case <-time.After(max(backoff, pausePerWork*worked)):
		case <-stop:
			return
		case <-s.Dead():
			return
		}
		start := time.Now()
		spans := s.repeatScans()
		if len(spans) == 0 && s.reclaimer.retire() {
			return
		}
		if !s.hasSnapshotBefore(written) { // else a compaction would keep what that can read
			s.compactWorst(ctx, spans)
		}
		worked = time.Since(start)
	}
}

// repeatScans returns what the reported scans that are still wasteful have crossed.
func (s *Store) repeatScans() (spans []crossed) {
	skipped := 0
	for _, scan := range s.reclaimer.reported() {
		if skipped > maxRoundSkipped || !s.mayReclaim() {
			break
		}
		found := scan.repeat(s.db)
		scan.rounds++
		if len(found) == 0 || scan.rounds == roundsPerReport {
			s.reclaimer.forget(scan)
		}
		for _, c := range found {
			skipped += c.skipped
		}
		spans = append(spans, found...)
	}
	return spans
}

func (s *Store) hasSnapshotBefore(seqNum uint64) bool {
	open := s.db.Metrics().Snapshots
	return open.Count > 0 && uint64(open.EarliestSeqNum) <= seqNum
}

func (s *Store) compactWorst(ctx context.Context, spans []crossed) {
	spans = s.joinNeighbors(spans)
	coldsort.Sort(spans, func(a, b crossed) int { return cmp.Compare(b.skipped, a.skipped) })
	for _, c := range spans[:min(len(spans), maxRoundSpans)] {
		if c.skipped < minSkipped || !s.mayReclaim() {
			return
		}
		_ = s.db.Compact(ctx, c.From, c.To, false) // the guard sees a failure of the disk
	}
}

func (s *Store) mayReclaim() bool {
	alive := s.Err() == nil
	s.reclaimer.mu.Lock()
	defer s.reclaimer.mu.Unlock()
	return alive && !s.reclaimer.stopped
}

func (r *reclaimer) reported() []*reportedScan {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.scans))
}

// forget removes a scan, unless it has been reported again.
func (r *reclaimer) forget(scan *reportedScan) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.scans[scan.key] == scan {
		delete(r.scans, scan.key)
	}
}

// retire reports whether the goroutine has nothing left to do. It must not use the store afterwards.
func (r *reclaimer) retire() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.scans) > 0 {
		return false
	}
	r.abort()
	r.stop, r.abort, r.done = nil, nil, nil
	return true
}

// stopReclaimer returns when the goroutine has exited or the store has failed. It lets a compaction finish: pebble's
// Close would wait for that too.
func (s *Store) stopReclaimer() {
	r := &s.reclaimer
	r.mu.Lock()
	if r.stop != nil && !r.stopped {
		close(r.stop)
	}
	r.stopped = true
	abort, done := r.abort, r.done
	r.mu.Unlock()
	if done != nil {
		_ = s.guard.Wait(done) // Err keeps reporting a failure
		abort()
	}
}
