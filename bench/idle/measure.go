// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// A node has settled when, for quietSeconds in a row, it is ready, its shard and entity counts do not change, and it
// uses less than quietPercent of a core.
const (
	quietSeconds = 5
	quietPercent = 10
)

// A report is the output of a node process.
type report struct {
	CPUPercent float64       // of one core, during the window
	Awake      int           // entities, at the end of the window
	HeapBytes  uint64        // live heap and stacks
	Goroutines int           // at the end of the window
	GCCycles   uint32        // during the window
	GCTime     time.Duration // CPU time of one forced collection before the window
	Settled    bool          // false if the window started because the wait timed out
}

// measure waits for the node to settle and then measures the CPU use of this process.
func measure(ctx context.Context, placer *place.Placer, settleTimeout, window time.Duration) (report, error) {
	r := report{Settled: settle(ctx, placer, settleTimeout)}
	if err := placer.Ready(); err != nil {
		return r, fmt.Errorf("the node is not ready after %v: %w", settleTimeout, err)
	}

	// Release the garbage of the fill now, so that the background scavenger does not run during the window.
	debug.FreeOSMemory()
	start := cpuTime()
	runtime.GC()
	r.GCTime = cpuTime() - start

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.CPUPercent = cpuPercent(window)
	runtime.ReadMemStats(&after)
	r.HeapBytes, r.GCCycles = before.HeapAlloc+before.StackInuse, after.NumGC-before.NumGC
	r.Goroutines = runtime.NumGoroutine()
	r.Awake = friend.Of[place.Placer]().Entities(placer, ctx, 0)[0].Awake
	return r, nil
}

// settle reports whether the node settled before the timeout.
func settle(ctx context.Context, placer *place.Placer, timeout time.Duration) bool {
	var previous ops.EntityFigures
	quiet := 0
	for deadline := time.Now().Add(timeout); quiet < quietSeconds && time.Now().Before(deadline); {
		busy := cpuPercent(time.Second) >= quietPercent
		now := friend.Of[place.Placer]().Entities(placer, ctx, 0)[0]
		changed := now.Shards != previous.Shards || now.Awake != previous.Awake
		quiet++
		if busy || changed || now.Shards == 0 || placer.Ready() != nil {
			quiet = 0
		}
		previous = now
	}
	return quiet == quietSeconds
}

// cpuPercent sleeps for d and returns the CPU use of this process during that time, in percent of a core.
func cpuPercent(d time.Duration) float64 {
	before, start := cpuTime(), time.Now()
	time.Sleep(d)
	return 100 * (cpuTime() - before).Seconds() / time.Since(start).Seconds()
}

// cpuTime returns the user and system time of this process.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(fmt.Sprint("getrusage: ", err)) // fails only for invalid arguments
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
