// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// writtenKeys finds the keys that a part has written in a range, in time that grows with the logarithm of their
// number. It may have a key twice, or one whose write was undone.
type writtenKeys struct {
	// runs are sorted by the keys without the slots. Each is more than twice as long as the next.
	runs   [][][]byte
	recent [][]byte
}

func compareInner(a, b []byte) int { return bytes.Compare(txn.Inner(a), txn.Inner(b)) }

// sort moves the recent keys into the runs.
func (w *writtenKeys) sort() {
	if len(w.recent) == 0 {
		return
	}
	run := w.recent
	w.recent = nil
	for n := len(w.runs); n > 0 && len(w.runs[n-1]) <= 2*len(run); n-- {
		run = append(w.runs[n-1], run...)
		w.runs = w.runs[:n-1]
	}
	slices.SortFunc(run, compareInner)
	w.runs = append(w.runs, run)
}

// between returns the transaction's own writes in a range, in no order.
func (p *part) between(s txn.Scan) (list []txn.Write) {
	if len(p.writes) == 0 {
		return nil
	}
	if p.written == nil {
		p.written = new(writtenKeys)
		for _, w := range p.writes {
			p.written.recent = append(p.written.recent, w.Key)
		}
	}
	p.written.sort()
	for _, run := range p.written.runs {
		from, _ := slices.BinarySearchFunc(run, s.From, compareInner)
		for _, key := range run[from:] {
			if compareInner(key, s.To) >= 0 {
				break
			}
			if w, ok := p.writes[string(key)]; ok && s.Covers(key) {
				list = append(list, w)
			}
		}
	}
	slices.SortFunc(list, func(a, b txn.Write) int { return bytes.Compare(a.Key, b.Key) })
	return slices.CompactFunc(list, func(a, b txn.Write) bool { return bytes.Equal(a.Key, b.Key) })
}
