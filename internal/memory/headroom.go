// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Go collects garbage each time the heap has doubled. A node has few megabytes of live data, and each message is
// copied, so a busy one would collect hundreds of times a second. Each collection visits all processes, wakes threads,
// and empties the pools.

const (
	maxHeadroom = 64 << 20
	// capacityShare is the part of the process's memory that the headroom may take.
	capacityShare = 16

	defaultPercent = 100
	// maxPercent bounds the next goal if the live heap jumps, and the collection ends before the percentage follows.
	maxPercent = 800
	// minHeap is the least heap that the runtime assumes.
	minHeap = 4 << 20
)

// KeepHeadroom raises GOGC while the heap is small, for the rest of the process's life. It is for functions that own
// the process. It leaves a GOGC alone that the environment or the program sets, also later. A memory limit still holds.
func KeepHeadroom() {
	if os.Getenv("GOGC") == "" {
		follow(pacer{headroom: min(maxHeadroom, Capacity()/capacityShare), percent: defaultPercent})
	}
}

// pacer is the state between two collections.
type pacer struct {
	headroom uint64
	percent  int // that is in force, unless the program has set another
}

// percentFor returns the GOGC with which a heap grows by up to the headroom, or else doubles.
func (p pacer) percentFor(live uint64) int {
	times := int(p.headroom / max(live, minHeap))
	return min(max(times*defaultPercent, defaultPercent), maxPercent)
}

// follow sets GOGC now, and again after the next collection.
func follow(p pacer) {
	s := []metrics.Sample{
		{Name: "/gc/gogc:percent"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(s)
	if s[0].Value.Uint64() != uint64(p.percent) {
		return
	}
	want := p.percentFor(s[1].Value.Uint64() + s[2].Value.Uint64() + s[3].Value.Uint64())
	if want != p.percent {
		if before := debug.SetGCPercent(want); before != p.percent { // the program has just set its own
			debug.SetGCPercent(before)
			return
		}
		p.percent = want
	}
	runtime.AddCleanup(new(*byte), follow, p) // an object without pointers might share its block with a live one
}
