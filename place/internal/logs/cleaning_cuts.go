// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A new cut is swept once. If a consumer still needs its entries, it is blocked. There may be any number of blocked
// cuts, so a book remembers only the first and the last entry that they wait for, and reads them all again when a
// consumer has passed one of those.

const (
	maxNewCuts = 1024

	// While a consumer is between the first entry and the last, reads of all cuts are apart by this for each, up to
	// maxCutsPause. A slow consumer thus causes a constant load.
	pausePerCut  = 100 * time.Millisecond
	maxCutsPause = time.Hour
)

type blockedCuts struct {
	unknown   bool // there may be cuts that it does not cover
	waits     map[obstacle]span
	notBefore int64
}

// obstacle is the feed of a log, or with a key the hold of that key.
type obstacle struct{ log, key string }

// span has entries without data. last does not follow new cuts, or a consumer might never reach it.
type span struct{ first, last store.LogEntry }

// noteCut is called with mu held.
func (b *Book) noteCut(cut store.LogEntry) {
	if len(b.cuts) < maxNewCuts {
		b.cuts = append(b.cuts, cut)
	}
}

// sweep deletes the entries of deleted entities.
func (p *cleaning) sweep(newCuts []store.LogEntry) (err error) {
	defer func() { p.blocked.unknown = err != nil }()
	if p.blocked.unknown || len(newCuts) == maxNewCuts || p.obstacleMoved() {
		return p.sweepAll()
	}
	for _, cut := range newCuts {
		stored, err := p.shard.HasCut(p.tenure.Context(), cut) // its commit may have failed
		if stored {
			_, err = p.sweepCut(cut, false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *cleaning) sweepAll() error {
	p.blocked = blockedCuts{waits: map[obstacle]span{}}
	var pause time.Duration
	for after := (store.LogEntry{}); ; {
		cuts, err := p.shard.Cuts(p.tenure.Context(), after)
		if err != nil || len(cuts) == 0 {
			p.blocked.notBefore = p.kind.Clock.Now().Add(min(pause, maxCutsPause)).UnixMicro()
			return err
		}
		for _, after = range cuts {
			done, err := p.sweepCut(after, true)
			if err != nil {
				return err
			}
			if !done {
				pause += pausePerCut
			}
		}
	}
}

// sweepCut notes what blocks a cut. ofAll says that this is a read of all cuts.
func (p *cleaning) sweepCut(cut store.LogEntry, ofAll bool) (done bool, _ error) {
	return p.shard.SweepCut(p.tenure.Context(), cut, func(e store.LogEntry) bool {
		if p.free(e) {
			return true
		}
		e.Data = nil
		o := p.obstacleOf(e)
		s, known := p.blocked.waits[o]
		if !known || e.Seq < s.first.Seq {
			s.first = e
		}
		if !known || ofAll && e.Seq > s.last.Seq {
			s.last = e
		}
		p.blocked.waits[o] = s
		return false
	})
}

// obstacleOf returns what an entry that is not free waits for.
func (p *cleaning) obstacleOf(e store.LogEntry) obstacle {
	for c, need := range p.needs {
		if c.Log == e.Base() && e.Seq > need.after {
			return obstacle{log: c.Log}
		}
	}
	return obstacle{e.Base(), e.Key}
}

// obstacleMoved reports whether it is time to read the blocked cuts again.
func (p *cleaning) obstacleMoved() bool {
	some, all := false, true
	for o, s := range p.blocked.waits {
		passed := func(e store.LogEntry) bool { return p.free(e) || p.obstacleOf(e) != o }
		some = passed(s.first) || some
		all = passed(s.last) && all
	}
	if some && !all && p.kind.Clock.Until(p.blocked.notBefore) > 0 {
		p.next = store.Earlier(p.next, p.blocked.notBefore)
		return false
	}
	return some
}
