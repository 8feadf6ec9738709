// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// TestModel mixes commits that end in any order or fail, deletions of keys, failing consumers, failing scans and
// changes of the holder. It checks that
//
//   - each consumer first gets the stored entries of a key in the order of their numbers, and misses none;
//   - in the end exactly those entries are left that have neither expired nor lost their key.
//
// The seed determines the operations, but not how goroutines are scheduled.
func TestModel(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withEnv(t, func(t *testing.T, e *env) {
				keep := time.Duration(seed%2) * time.Second
				m := &model{t: t, env: e, kind: e.kind(keep), random: rand.New(rand.NewPCG(seed, 0))}
				m.consumers = []*consumer{e.consume(m.kind, "first"), e.consume(m.kind, "second")}
				m.h = e.start(m.kind, 0)
				for range 200 {
					m.step()
				}
				m.drain()
				m.check()
			})
		})
	}
}

const modelKeys = 5

type model struct {
	t         *testing.T
	env       *env
	kind      *Kind
	random    *rand.Rand
	consumers []*consumer
	h         *holder

	open   [][]store.LogEntry // at most one commit of each key
	stored []store.LogEntry   // entries and cuts, in the order in which they were staged
	lastID int
}

func (m *model) step() {
	switch n := m.random.IntN(100); {
	case n < 35:
		m.stage()
	case n < 65:
		m.endCommit()
	case n < 70:
		m.consumers[m.random.IntN(2)].onBatch(fail)
	case n < 73:
		m.consumers[m.random.IntN(2)].failOn(fmt.Sprint(m.lastID+1), errInjected)
	case n < 79:
		m.consumers[m.random.IntN(2)].onBatch(succeed)
	case n < 82:
		m.h.faults.failScans.Store(m.random.IntN(3) == 0)
	case n < 85:
		m.takeOver()
	default:
		pass(time.Duration(m.random.IntN(800)) * time.Millisecond)
	}
}

func (m *model) stage() {
	key := fmt.Sprint(m.random.IntN(modelKeys))
	if slices.ContainsFunc(m.open, func(staged []store.LogEntry) bool { return staged[0].Key == key }) {
		return
	}
	var list []store.LogEntry
	for range m.random.IntN(4) {
		m.lastID++
		list = append(list, entry(key, fmt.Sprint(m.lastID)))
	}
	deletes := len(list) == 0 || m.random.IntN(10) == 0
	staged := m.h.Stage(list, key, deletes)
	m.open = append(m.open, staged)
	m.stored = append(m.stored, staged...)
}

func (m *model) endCommit() {
	if len(m.open) == 0 {
		return
	}
	i := m.random.IntN(len(m.open))
	staged := m.open[i]
	m.open = slices.Delete(m.open, i, i+1)
	if m.random.IntN(5) == 0 {
		m.discard(staged)
		m.h.Committed(staged)
		return
	}
	m.h.commit(staged)
}

func (m *model) discard(lost []store.LogEntry) {
	m.stored = slices.DeleteFunc(m.stored, func(e store.LogEntry) bool {
		return e.Seq >= lost[0].Seq && e.Seq <= lost[len(lost)-1].Seq
	})
}

// takeOver replaces the holder. Some of its open commits take effect without its knowledge.
func (m *model) takeOver() {
	for _, staged := range m.open {
		if m.random.IntN(2) == 0 {
			m.discard(staged)
		} else {
			must(m.t, m.h.shard.PutEntries(m.t.Context(), staged))
		}
	}
	m.open = nil
	m.h.lease.stop()
	m.h = m.env.start(m.kind, 0)
}

func (m *model) drain() {
	m.h.faults.failScans.Store(false)
	for _, c := range m.consumers {
		c.onBatch(succeed)
		for id := range m.lastID + 2 {
			c.failOn(fmt.Sprint(id), nil)
		}
	}
	for len(m.open) > 0 {
		m.endCommit()
	}
	pass(2 * time.Minute)
}

func (m *model) check() {
	t := m.t
	var all, left []store.LogEntry
	for _, e := range m.stored {
		if e.Log == "" {
			left = slices.DeleteFunc(left, func(earlier store.LogEntry) bool { return earlier.Key == e.Key })
			continue
		}
		all = append(all, e)
		if m.kind.Keep[events] == 0 {
			left = append(left, e)
		}
	}
	for _, c := range m.consumers {
		for key := range modelKeys {
			ofOthers := func(e store.LogEntry) bool { return e.Key != fmt.Sprint(key) }
			var first []string
			for _, data := range dataOf(slices.DeleteFunc(slices.Concat(c.batches...), ofOthers)) {
				if !slices.Contains(first, data) {
					first = append(first, data)
				}
			}
			expectList(t, "received by "+c.ID.Name, first, dataOf(slices.DeleteFunc(slices.Clone(all), ofOthers))...)
		}
		expect(t, "lag of "+c.ID.Name, c.lag(), 0)
	}
	expectList(t, "stored", m.h.stored(events), dataOf(left)...)
	expectList(t, "cuts", m.h.cutKeys())
	expect(t, "commits under way", m.h.lease.work.Load(), 0)
}
