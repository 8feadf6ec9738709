// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// forgetConsumer is for how long entries are kept for a consumer that this build does not declare.
const forgetConsumer = 7 * 24 * time.Hour

// cleaning is one pass over what can be deleted.
type cleaning struct {
	*Book
	needs     map[store.Consumer]need
	next      int64 // when there is more to delete; 0: not known
	waits     bool  // for a consumer
	forgotten []store.Consumer
}

// clean deletes what it can, and returns when to call it again, or 0.
func (b *Book) clean() (int64, error) {
	b.mu.Lock()
	pass := cleaning{Book: b, needs: b.needs()}
	// Only a log that may have old entries again is read from its start, because its marks make that slow.
	maps.DeleteFunc(b.trimmed, func(_ string, last store.Seq) bool {
		return b.putBack || b.edited != "" && b.edited <= last
	})
	b.putBack = false
	b.edited = ""
	cuts := b.cuts
	b.cuts, b.idle, b.held = nil, true, true // until the pass knows better, everything causes another
	b.mu.Unlock()
	err := pass.sweep(cuts)
	idle := false
	for _, log := range slices.Sorted(maps.Keys(b.kind.Keep)) {
		if keep := b.kind.Keep[log]; keep > 0 {
			empty, failed := pass.trim(log, keep)
			idle, err = idle || empty, errors.Join(err, failed)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range pass.forgotten {
		b.readings[c].forget()
	}
	b.idle, b.held = b.idle && idle, pass.waits
	return pass.next, err
}

// expired reports whether an entry has certainly reached an age, and otherwise notes when to look again.
func (p *cleaning) expired(e store.LogEntry, age time.Duration) bool {
	clock, at := p.kind.Clock, e.At+age.Microseconds()
	if clock.Expired(at, age) {
		return true
	}
	slack := min(age/64, time.Hour) // so that entries go in batches
	p.next = store.Earlier(p.next, clock.Now().Add(clock.UntilExpired(at, age)+slack).UnixMicro())
	return false
}

// free reports whether no consumer needs an entry.
func (p *cleaning) free(e store.LogEntry) bool {
	for c, need := range p.needs {
		if c.Log != e.Base() || !need.includes(e) {
			continue
		}
		if p.kind.Declares(c) || !p.expired(e, forgetConsumer) {
			p.waits = true
			return false
		}
		logqueue.Of(p.kind.Node).Warn("log entries are deleted although a consumer has not had them", "kind", p.kind.Name, "log", c.Log,
			"consumer", c.Name, "reason", "this build does not declare the consumer, and the entries are more than 7 days old")
		delete(p.needs, c)
		p.forgotten = append(p.forgotten, c)
	}
	return true
}

const trimPage = 256

// passed reports whether all consumers have passed an entry, although one may have set it aside.
func (p *cleaning) passed(e store.LogEntry) bool {
	for c, need := range p.needs {
		if c.Log == e.Base() && (e.Seq > need.after || !p.kind.Declares(c) && need.includes(e)) {
			return false
		}
	}
	return true
}

// trim deletes the expired entries of a log, and reports whether it has none left. It leaves those behind that a
// consumer has set aside, until that sets putBack.
func (p *cleaning) trim(log string, keep time.Duration) (empty bool, _ error) {
	for limit := 1; ; limit = trimPage {
		list, _, err := p.feed(log, p.trimmed[log], limit)
		if err != nil || len(list) == 0 {
			return true, err
		}
		n := slices.IndexFunc(list, func(e store.LogEntry) bool { return !p.expired(e, keep) })
		if n >= 0 {
			list = list[:n]
		}
		latest, err := p.latestForms(log, list)
		if err != nil {
			return false, err
		}
		if i := slices.IndexFunc(list, func(e store.LogEntry) bool { return !p.free(latest(e)) && !p.passed(latest(e)) }); i >= 0 {
			list, n = list[:i], i
		}
		if len(list) > 0 {
			last := list[len(list)-1].Seq
			list = slices.DeleteFunc(list, func(e store.LogEntry) bool { return !p.free(latest(e)) })
			if err := p.shard.Expire(p.tenure.Context(), list); err != nil {
				return false, err
			}
			p.trimmed[log] = last
		}
		if n >= 0 {
			return false, nil
		}
	}
}

// latestForms returns a function that gives the last replacement of an entry, if a consumer may not have had that, or
// else the entry. A replacement has no content of its own, so its entry stays until all have had it.
func (p *cleaning) latestForms(log string, list []store.LogEntry) (latest func(store.LogEntry) store.LogEntry, err error) {
	var positions []store.Seq
	for c, need := range p.needs {
		if c.Log == log {
			positions = slices.AppendSeq(append(positions, need.after), maps.Values(need.held))
		}
	}
	var edits map[store.Seq]store.LogEntry
	if len(positions) > 0 && len(list) > 0 {
		edits, err = p.shard.Replacements(p.tenure.Context(), list, slices.Min(positions))
	}
	return func(e store.LogEntry) store.LogEntry {
		if edit, replaced := edits[e.Seq]; replaced {
			return edit
		}
		return e
	}, err
}
