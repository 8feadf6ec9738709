// SPDX-License-Identifier: Apache-2.0

package db

import (
	"sync"

	"github.com/banyan-go/banyan/db/internal/txn"
)

const maxEmptyScans = 64

// emptyScans has the scans of several slots that found nothing at a replica's applied index. Such a scan makes a seek
// for each slot that has any row, and polls repeat it although the group is idle.
type emptyScans struct {
	mu    sync.Mutex
	index uint64
	scans map[scanID]bool
}

type scanID struct {
	from, to string
	more     uint16
}

func idOfScan(s txn.Scan) scanID { return scanID{string(s.From), string(s.To), s.More} }

func (e *emptyScans) has(index uint64, s txn.Scan) bool {
	if s.More == 0 {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.index == index && e.scans[idOfScan(s)]
}

func (e *emptyScans) add(index uint64, s txn.Scan) {
	if s.More == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.scans == nil || e.index != index || len(e.scans) == maxEmptyScans {
		e.index = index
		e.scans = map[scanID]bool{}
	}
	e.scans[idOfScan(s)] = true
}
