// SPDX-License-Identifier: Apache-2.0

package memlimit

import (
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/banyan-go/banyan/internal/memory"
)

// Usage is the memory of the Go runtime, in bytes.
type Usage struct {
	Used     uint64 // what the last garbage collection could not free
	Budget   uint64 // 0: unlimited
	Explicit bool   // the user has set the budget
	Cycle    uint64 // the number of completed collections
}

// Injected is a node-local value. In tests it replaces the node's Meter.
type Injected func() Usage

const (
	noLimit = math.MaxInt64
	// A tenth of the capacity and fixedReserve are left for the executable, the kernel, and growth between two reads.
	fixedReserve = 32 << 20
	// capacityReads is the number of reads after which the capacity is detected again: a container can be resized.
	capacityReads = 32
	// trimGrowth is the growth outside the runtime that is worth another trim.
	trimGrowth = 16 << 20
)

// Meter is the process's view of its memory. All nodes of a process share one.
type Meter struct {
	// The sources, which tests replace.
	capacity func() uint64 // 0: unknown
	resident func() uint64 // likewise
	setLimit func(int64) int64
	trim     func()

	mu       sync.Mutex
	users    int
	reads    int
	detected uint64 // the last capacity
	trimmed  uint64 // the least memory outside the runtime since the last trim
	applied  int64  // the soft limit that the meter has set, or noLimit
}

var process = Meter{capacity: memory.Capacity, resident: resident, setLimit: debug.SetMemoryLimit, trim: trim, applied: noLimit}

// Open returns the process's meter. Call Close once for each Open.
func Open() *Meter {
	process.mu.Lock()
	defer process.mu.Unlock()
	process.users++
	return &process
}

// Close removes the default soft limit if the caller was the last user.
func (m *Meter) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users--
	if m.users == 0 && m.setLimit(-1) == m.applied {
		m.apply(noLimit)
	}
}

// Read returns the current usage, and updates the default soft limit.
func (m *Meter) Read() Usage {
	u, mapped := readRuntime()
	return m.update(u, mapped)
}

func (m *Meter) update(u Usage, mapped uint64) Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reads%capacityReads == 0 {
		m.detected = m.capacity()
	}
	m.reads++
	foreign := m.outsideRuntime(mapped)
	// To the runtime, GOMEMLIMIT=off is the same as no setting.
	if limit := m.setLimit(-1); limit != m.applied || os.Getenv("GOMEMLIMIT") != "" {
		u.Explicit = true
		if limit != noLimit {
			u.Budget = uint64(limit)
		}
		return u
	}
	if m.detected == 0 {
		return u
	}
	taken := min(m.detected/10+fixedReserve+foreign, m.detected-m.detected/8)
	u.Budget = m.detected - taken
	// A soft limit below the live heap would free nothing, and keep the collector running.
	m.apply(int64(min(max(u.Budget, u.Used+u.Used/8), noLimit)))
	return u
}

// outsideRuntime returns the resident memory that is not Go's. If that is a large part of the capacity, it first has
// the unused part released. With mu held.
func (m *Meter) outsideRuntime(mapped uint64) uint64 {
	foreign := max(m.resident(), mapped) - mapped
	m.trimmed = min(m.trimmed, foreign)
	if foreign < m.detected/4 || foreign < m.trimmed+trimGrowth {
		return foreign
	}
	m.trim()
	m.trimmed = max(m.resident(), mapped) - mapped
	return m.trimmed
}

// apply sets the soft limit, which briefly stops the world, unless the change is small. With mu held.
func (m *Meter) apply(limit int64) {
	if max(limit-m.applied, m.applied-limit) < limit/64 {
		return
	}
	if before := m.setLimit(limit); before != m.applied { // the program has just set its own
		m.setLimit(before)
		return
	}
	m.applied = limit
}

// resident returns the process's anonymous resident memory. It is known only on Linux.
func resident() uint64 {
	statm, _ := os.ReadFile("/proc/self/statm") // empty on error
	var size, pages, shared uint64
	if _, err := fmt.Sscan(string(statm), &size, &pages, &shared); err != nil || shared > pages {
		return 0
	}
	return (pages - shared) * uint64(os.Getpagesize())
}

// readRuntime also returns the memory that the runtime counts against its soft limit.
func readRuntime() (u Usage, mapped uint64) {
	s := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	v := func(i int) uint64 { return s[i].Value.Uint64() }
	mapped = v(2) - v(3)
	heap := min(v(4)+v(5)+v(6), mapped)
	return Usage{Cycle: v(0), Used: v(1) + mapped - heap}, mapped
}
