// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"math"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	memoryLook  = time.Second
	memoryFull  = 0.8  // of Go's soft limit: from there on entities fall asleep
	memoryGoal  = 0.75 // and so many of them as to come down to this
	leastAsleep = 0.05 // of those that may sleep, each time
	mostAsleep  = 0.5
)

// memory is what the program holds, as far as the garbage collector cannot free it.
type memory struct{ used, limit, cycle uint64 }

// readMemory asks Go's runtime. What is alive is known from the last collection, which cycle numbers.
func readMemory() (m memory) {
	s := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}}
	if metrics.Read(s); s[0].Value.Kind() != metrics.KindUint64 || s[0].Value.Uint64() >= math.MaxInt64 {
		return m // there is none
	}
	m.limit = s[0].Value.Uint64()
	names := []string{"/gc/cycles/total:gc-cycles", "/gc/heap/live:bytes", "/memory/classes/total:bytes", "/memory/classes/heap/released:bytes",
		"/memory/classes/heap/objects:bytes", "/memory/classes/heap/unused:bytes", "/memory/classes/heap/free:bytes"}
	s = make([]metrics.Sample, len(names))
	for i, n := range names {
		s[i].Name = n
	}
	metrics.Read(s)
	v := func(i int) uint64 { return s[i].Value.Uint64() }
	m.cycle = v(0)
	m.used = v(1) + v(2) - min(v(2), v(3)+v(4)+v(5)+v(6))
	return m
}

// excess is which part of what is used should go; 0: there is room.
func (m memory) excess() float64 {
	if m.limit == 0 || float64(m.used) < memoryFull*float64(m.limit) {
		return 0
	}
	return 1 - memoryGoal*float64(m.limit)/float64(m.used)
}

// watchMemory puts entities to sleep when memory is short, those first that have had nothing to do for longest. After
// each collection it looks what that has brought.
func (p *Placer) watchMemory(ctx context.Context) {
	cycle, told := uint64(0), false
	for sleep(ctx, memoryLook) {
		m := readMemory()
		excess := m.excess()
		if excess == 0 {
			told = told && m.limit > 0 && float64(m.used) > memoryGoal*float64(m.limit)
			continue
		}
		if m.cycle == cycle {
			continue
		}
		cycle = m.cycle
		n, of := p.longestIdle(min(max(2*excess, leastAsleep), mostAsleep))
		if !told {
			p.node.Logger().Warn("place: memory pressure, stopping idle entities", "now", n, "of", of, "used", m.used, "limit", m.limit)
			told = true
		}
	}
}

// longestIdle has a part of the entities fall asleep that lose nothing by it: those with a saved state, and those
// that may sleep anyhow.
func (p *Placer) longestIdle(part float64) (n, of int) {
	type idler struct {
		a     *activation
		since time.Time
	}
	var list []idler
	p.placed.Range(func(pid, v any) bool { //lint:any of sync.Map
		a := v.(*activation)
		if a.kind == nil || a.d.saving == unsaved && a.d.idle <= 0 {
			return true
		}
		if i, ok := p.node.Info(pid.(banyan.PID)); ok && atRest(i) && time.Since(later(i.Started, i.Active)) >= minAwake {
			list = append(list, idler{a, i.Active})
		}
		return true
	})
	slices.SortFunc(list, func(a, b idler) int { return a.since.Compare(b.since) })
	n = int(math.Ceil(part * float64(len(list))))
	for _, i := range list[:n] {
		i.a.stop(time.Time{})
	}
	return n, len(list)
}

// atRest reports whether a process has nothing to do.
func atRest(i banyan.ProcessInfo) bool {
	return i.Queue == 0 && i.Owed == 0 && i.Status == "idle" && !i.Waiting
}
