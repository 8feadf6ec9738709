// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// TestModel mixes turns, failed commits, failed reads, retries and changes of the holder. It checks that
//
//   - exactly the items that were stored are delivered or run, each at least once;
//   - the posts of a route first arrive in the order of their turns, each under one number;
//   - no holder sends a post below a floor that has been announced.
//
// The seed determines the operations, but not how goroutines are scheduled.
func TestModel(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withDatabase(t, func(t *testing.T, d *database) {
				m := &model{
					t:      t,
					d:      d,
					random: rand.New(rand.NewPCG(seed, 0)),
					routes: map[string][]string{},
					jobs:   map[string]bool{},
					ran:    map[string]bool{},
				}
				m.takeOver()
				for range 200 {
					m.step()
				}
				m.drain()
				m.check()
			})
		})
	}
}

type model struct {
	t      *testing.T
	d      *database
	random *rand.Rand
	h      *holder
	open   []turn // staged, in order
	lastID int

	routes map[string][]string // the ids of the stored posts, by receiver
	jobs   map[string]bool     // the stored jobs
	ran    map[string]bool
	hosts  []*fakeHost // of all holders
}

func (m *model) step() {
	switch n := m.random.IntN(100); {
	case n < 30:
		m.stage()
	case n < 60:
		m.endTurn()
	case n < 75:
		m.runJobs()
	case n < 80:
		m.h.faults.failMoves(m.failure(), m.failure())
	case n < 84:
		m.h.faults.failReads(2)
	case n < 87:
		m.takeOver()
	default:
		pass(time.Duration(m.random.IntN(400)) * time.Millisecond)
	}
}

func (m *model) failure() outcome {
	return []outcome{refused, replyLost}[m.random.IntN(2)]
}

func (m *model) stage() {
	var items []store.Item
	for range 1 + m.random.IntN(8) {
		m.lastID++
		id := fmt.Sprint(m.lastID)
		key := fmt.Sprint(m.random.IntN(3))
		switch m.random.IntN(5) {
		case 0, 1:
			items = append(items, post(id, key))
			m.routes[key] = append(m.routes[key], id)
		case 2, 3:
			items = append(items, job(id, key))
			m.jobs[id] = true
		default:
			items = append(items, delayed(job(id, key), time.Second))
			m.jobs[id] = true
		}
	}
	m.open = append(m.open, m.h.stage(items...))
}

// endTurn ends the commit of any open turn.
func (m *model) endTurn() {
	if len(m.open) == 0 {
		return
	}
	i := m.random.IntN(len(m.open))
	ended := m.open[i]
	m.open = slices.Delete(m.open, i, i+1)
	result := succeeds
	if m.random.IntN(4) == 0 {
		result = m.failure()
	}
	if result == refused {
		m.discard(ended)
	}
	ended.end(result)
}

func (m *model) discard(lost turn) {
	for _, q := range lost.rows {
		delete(m.jobs, q.ID)
		if q.To != "" {
			m.routes[q.Key] = slices.DeleteFunc(m.routes[q.Key], func(id string) bool { return id == q.ID })
		}
	}
}

// runJobs makes an attempt at each job on offer. The first attempt at some of them fails.
func (m *model) runJobs() {
	for _, p := range m.h.host.takeAll() {
		if p.Attempts == 0 && p.ID[len(p.ID)-1] == '7' {
			retry := delayed(p.Item, time.Second)
			retry.Attempts++
			m.h.Replace(p, retry, AsRetry)
			continue
		}
		m.ran[p.ID] = true
		m.h.Remove(p)
	}
}

// takeOver replaces the holder, gracefully or not.
func (m *model) takeOver() {
	m.d.memory = []int{1, 160 << 10, 1 << 30}[m.random.IntN(3)]
	if m.h != nil {
		if m.random.IntN(2) == 0 {
			m.h.Finish(m.t.Context())
		}
		m.h.Stop()
		pass(0)
	}
	for _, lost := range m.open {
		m.discard(lost)
	}
	m.open = nil
	h := m.d.acquire()
	h.host.onDeliver(func(tries *Tries, p *Parcel) time.Duration {
		if tries.Retries == 0 && p.ID[len(p.ID)-1] == '3' {
			tries.Retries++
			return retry.FirstPause
		}
		return h.accept(tries, p)
	})
	m.h = h
	m.hosts = append(m.hosts, h.host)
	m.stage()
	m.endTurn() // before Load
	h.serve()
}

func (m *model) drain() {
	m.h.faults.failMoves()
	m.h.faults.failReads(0)
	for len(m.open) > 0 {
		m.endTurn()
	}
	pass(10 * time.Second)
	for len(m.h.host.waiting()) > 0 {
		m.runJobs()
		settle()
	}
}

func (m *model) check() {
	t := m.t
	arrived := map[string][]string{}
	numbers := map[string]store.Seq{}
	var highest store.Seq // of the floors so far
	for _, host := range m.hosts {
		for _, d := range host.attempts() {
			if d.seq < highest {
				t.Fatalf("post %s has number %s, below the floor %s", d.item.ID, d.seq, highest)
			}
			highest = max(highest, d.floor)
			if _, repeated := numbers[d.item.ID]; !repeated {
				numbers[d.item.ID] = d.seq
				arrived[d.item.Key] = append(arrived[d.item.Key], d.item.ID)
			}
			expect(t, "number of post "+d.item.ID, d.seq, numbers[d.item.ID])
		}
	}
	for key, want := range m.routes {
		expectList(t, "posts to "+key, arrived[key], want...)
	}
	expectList(t, "jobs", slices.Sorted(maps.Keys(m.ran)), slices.Sorted(maps.Keys(m.jobs))...)
	m.h.expectEmpty()
}
