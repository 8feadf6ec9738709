// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/align"
)

// Go collects garbage each time the heap has doubled. A node has few megabytes of live data, and each message is
// copied, so a busy one would collect hundreds of times a second. Each collection visits all processes, wakes threads,
// and empties the pools.

const (
	maxHeadroom = 64 << 20
	// capacityShare is the part of the process's memory that the headroom may take.
	capacityShare = 16

	defaultPercent = 100
	// maxPercent bounds the goal if the live heap jumps, until the percentage follows.
	maxPercent = 800
	// minHeap is the least heap that the runtime assumes.
	minHeap = 4 << 20
)

// recheckEvery is how often a raised GOGC is checked besides after each collection. A cleanup of the program that
// blocks would hold up that check.
const recheckEvery = time.Second

// KeepHeadroom raises GOGC while the heap is small, for the rest of the process's life. It is for functions that own
// the process. It does nothing if the environment sets GOGC, and pauses while the program has set another value than
// its own. A memory limit still holds.
func KeepHeadroom() {
	if os.Getenv("GOGC") == "" {
		newPacer(min(maxHeadroom, Capacity()/capacityShare)).afterCollection()
	}
}

type pacer struct {
	headroom uint64

	mu      sync.Mutex
	percent int         // that is in force, unless the program has set another
	recheck *time.Timer // pending while percent is raised
}

func newPacer(headroom uint64) *pacer { return &pacer{headroom: headroom, percent: defaultPercent} }

// percentFor returns the GOGC with which a heap grows by up to the headroom, or else doubles.
func (p *pacer) percentFor(live uint64) int {
	times := int(p.headroom / max(live, minHeap))
	return min(max(times*defaultPercent, defaultPercent), maxPercent)
}

// afterCollection adjusts GOGC now, and again after the next collection.
func (p *pacer) afterCollection() {
	p.adjust()
	// An object without pointers might share its block with a live one.
	runtime.AddCleanup(new(*byte), (*pacer).afterCollection, p)
}

func (p *pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := []metrics.Sample{
		{Name: "/gc/gogc:percent"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(s)
	// The program's own value may be temporary: it then restores the pacer's, which must follow the heap again.
	if s[0].Value.Uint64() == uint64(p.percent) {
		p.set(p.percentFor(s[1].Value.Uint64() + s[2].Value.Uint64() + s[3].Value.Uint64()))
	}
	if p.recheck != nil {
		p.recheck.Stop()
	}
	if p.percent > defaultPercent {
		p.recheck = time.AfterFunc(align.Until(recheckEvery), p.adjust)
	}
}

// set briefly stops the world if the value is new. With mu held.
func (p *pacer) set(percent int) {
	if percent == p.percent {
		return
	}
	if before := debug.SetGCPercent(percent); before != p.percent { // the program has just set its own
		debug.SetGCPercent(before)
		return
	}
	p.percent = percent
}
