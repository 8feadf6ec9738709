// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"runtime"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// startAll has each of so many new processes run f in a cast, and waits until all have begun.
func startAll(t *testing.T, n *banyan.Node, processes int, f func()) {
	t.Helper()
	begun := make(chan struct{}, processes)
	for range processes {
		_, ref := spawnLab(t, n)
		later(t, n, ref, func(*banyan.Self) error {
			begun <- struct{}{}
			f()
			return nil
		})
	}
	for range processes {
		next(t, begun)
	}
}

func TestRunawayHandlersDoNotStopTheirMessageType(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	n := quietNode(t)
	var stop atomic.Bool
	defer stop.Store(true)
	startAll(t, n, 64, (&hog{&stop}).burn)
	startAll(t, n, 1, func() {})
}

// More handlers wait than may ever compute at once.
func TestStalledSocketDoesNotStopItsMessageType(t *testing.T) {
	n := quietNode(t, banyan.WithWorkers(2))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	tooMuch := make([]byte, 32<<20)
	startAll(t, n, 200, func() {
		for i := 0; i < 1_000_000; i++ { // the monitor sees some of them compute first
			runtime.KeepAlive(i)
		}
		_, _ = conn.Write(tooMuch) // it fails when the test ends
	})
}

// The leak profile gives the goroutines that it finds a status of their own.
func TestLeakedHandlersDoNotStopTheirMessageType(t *testing.T) {
	n, err := banyan.Start("leaky@127.0.0.1", banyan.WithWorkers(2), banyan.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		errorIs(t, n.Stop(ctx), banyan.ErrStuck)
	}()
	for range 3 {
		startAll(t, n, 100, func() { <-make(chan struct{}) })
		if err := pprof.Lookup("goroutineleak").WriteTo(io.Discard, 0); err != nil {
			t.Fatal(err)
		}
	}
}

type warmUp struct{ done *sync.WaitGroup }

func (warmUp) Immutable() {}

func (m warmUp) Cast(*hog, *banyan.Self) error {
	m.done.Done()
	return nil
}

// More processes than may ever compute at once have an endless message behind a cheap one. All cheap ones are handled.
func TestExpensiveMessageDoesNotFillTheQueueOfTheOneBefore(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	n := quietNode(t)
	var stop atomic.Bool
	defer stop.Store(true)
	var done sync.WaitGroup
	for range 200 {
		done.Add(1)
		_, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*hog, error) {
			me := banyan.Me[*hog](self)
			return &hog{&stop}, cmp.Or(banyan.Cast(self, me, warmUp{&done}), banyan.Cast(self, me, burn{}))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	all := make(chan struct{})
	go func() {
		done.Wait()
		close(all)
	}()
	next(t, all)
}
