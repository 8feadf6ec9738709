// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

import (
	"io"
	"net"
	"runtime"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// start runs f in a goroutine, and returns its ID.
func start(wg *sync.WaitGroup, f func()) uintptr {
	id := make(chan uintptr, 1)
	wg.Go(func() {
		id <- ID()
		f()
	})
	return <-id
}

// await fails unless the goroutine reaches the state.
func await(t *testing.T, id uintptr, want State) {
	t.Helper()
	for end := time.Now().Add(time.Minute); StateOf(id) != want; runtime.Gosched() {
		if time.Now().After(end) {
			t.Errorf("the state is %d, want %d", StateOf(id), want)
			return
		}
	}
}

// Go does not promise the layout that StateOf relies on.
func TestStateOfBlockedGoroutines(t *testing.T) {
	if got := StateOf(ID()); got != Running {
		t.Fatalf("the current goroutine has state %d", got)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	mu.Lock()
	release := make(chan struct{})
	await(t, start(&wg, func() { <-release }), Blocked)
	await(t, start(&wg, mu.Lock), Blocked)
	for range 2 { // the second waits for the first
		await(t, start(&wg, func() { _, _ = listener.Accept() }), Blocked)
	}
	close(release)
	mu.Unlock()
	listener.Close()
	wg.Wait()
}

// A blocked goroutine that is locked keeps its thread.
func TestStateOfLockedGoroutine(t *testing.T) {
	Prepare()
	var wg sync.WaitGroup
	release := make(chan struct{})
	await(t, start(&wg, func() {
		runtime.LockOSThread()
		<-release
	}), OnThread)
	close(release)
	wg.Wait()
}

// The leak profile gives a goroutine a status that older versions of Go do not have.
func TestStateOfLeakedGoroutine(t *testing.T) {
	id := start(new(sync.WaitGroup), func() { <-make(chan struct{}) })
	await(t, id, Blocked)
	if err := pprof.Lookup("goroutineleak").WriteTo(io.Discard, 0); err != nil {
		t.Fatal(err)
	}
	await(t, id, Unknown)
}

// On one CPU, a goroutine that the test can observe does not run.
func TestStateOfRunnableGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var wg sync.WaitGroup
	var stop atomic.Bool
	yields := start(&wg, func() {
		for !stop.Load() {
			runtime.Gosched()
		}
	})
	await(t, yields, Runnable)
	computes := start(&wg, func() {
		for !stop.Load() {
			continue
		}
	})
	await(t, computes, Preempted)
	stop.Store(true)
	wg.Wait()
}
