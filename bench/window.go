// SPDX-License-Identifier: Apache-2.0

package main

import (
	"sync/atomic"
	"time"
)

// warmUp is how long a row with a window runs before it is measured.
const warmUp = 2 * time.Second

// A window is the measured time of a run. The load reads the clock itself, so the run is counted exactly and stops on
// time even if the main goroutine is starved.
type window struct {
	from, to time.Time
	counted  atomic.Int64
	bursts   atomic.Int64 // of compute
}

// newWindow returns a window of n seconds that opens after setup and the warm-up.
func (b *bench) newWindow(setup time.Duration) *window {
	from := time.Now().Add(setup + warmUp)
	return &window{from: from, to: from.Add(time.Duration(b.n) * time.Second)}
}

func (w *window) over() bool { return time.Now().After(w.to) }

func (w *window) open() bool { return time.Now().After(w.from) && !w.over() }

// count counts one operation if the window is open.
func (w *window) count() {
	if w.open() {
		w.counted.Add(1)
	}
}

// compute uses a CPU until the window closes.
func (w *window) compute() {
	for x := uint64(1); !w.over(); {
		x = xorshift(x, 1_000_000)
		if w.open() {
			w.bursts.Add(1)
		}
	}
}

// report waits until the window closes, and reports the operations and the bursts per second.
func (w *window) report(b *bench) {
	time.Sleep(time.Until(w.to))
	b.ops = int(w.counted.Load())
	b.figure("rate", float64(b.ops)/float64(b.n))
	b.figure("bursts", float64(w.bursts.Load())/float64(b.n))
}
