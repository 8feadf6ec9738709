// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// hog is a server whose handler computes until the test ends.
type hog struct{ stop *atomic.Bool }

type burn struct{}

func (burn) Cast(h *hog, _ *banyan.Self) error {
	h.burn()
	return nil
}

func (h *hog) burn() {
	for !h.stop.Load() {
		continue
	}
}

// onBusyNode runs f on two CPUs that so many handlers keep busy, and again on two that goroutines keep busy.
func onBusyNode(t *testing.T, handlers int, f func(t *testing.T, n *banyan.Node)) {
	needs.GoroutineStates(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	t.Run("handlers", func(t *testing.T) {
		n := quietNode(t)
		var stop atomic.Bool
		defer stop.Store(true)
		// A constructor gives each server a short first turn, which says nothing about its second.
		newHog := func(context.Context, *banyan.Self) (*hog, error) { return &hog{&stop}, nil }
		var hogs []banyan.Ref[*hog]
		for range handlers {
			ref, err := banyan.Spawn(n, newHog)
			if err != nil {
				t.Fatal(err)
			}
			hogs = append(hogs, ref)
		}
		for _, ref := range hogs {
			if err := banyan.Cast(outside(n), ref, burn{}); err != nil {
				t.Fatal(err)
			}
		}
		f(t, n)
	})
	t.Run("goroutines", func(t *testing.T) {
		n := quietNode(t)
		var stop atomic.Bool
		defer stop.Store(true)
		for range 2 {
			go (&hog{&stop}).burn()
		}
		f(t, n)
	})
}

// delayedEcho returns a function that connects to a server, which answers each byte after 50 ms.
func delayedEcho(t *testing.T) (dial func() net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return func() net.Conn {
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		server, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer server.Close()
			for b := make([]byte, 1); ; {
				if _, err := io.ReadFull(server, b); err != nil {
					return
				}
				<-time.After(50 * time.Millisecond)
				_, _ = server.Write(b) // the next read fails too
			}
		}()
		return client
	}
}

// poller makes round trips on its connection, and counts them.
type poller struct {
	conn   net.Conn
	rounds *atomic.Int64
}

func (p *poller) poll() error {
	b := make([]byte, 1)
	if _, err := p.conn.Write(b); err != nil {
		return err
	}
	if _, err := io.ReadFull(p.conn, b); err != nil {
		return err
	}
	p.rounds.Add(1)
	return nil
}

const pollPause = 10 * time.Millisecond

type pollNow struct{}

func (pollNow) Cast(p *poller, self *banyan.Self) error {
	banyan.CastAfter(self, pollPause, pollNow{})
	return p.poll()
}

// Servers, plain processes and goroutines do the same I/O in the same run, so a slow machine slows all of them.
func TestIOKeepsUpWithGoroutinesOnBusyNode(t *testing.T) {
	onBusyNode(t, 10, func(t *testing.T, n *banyan.Node) {
		const each = 50
		dial := delayedEcho(t)
		var byServers, byPlain, byGoroutines atomic.Int64
		for range each {
			ref, err := banyan.SpawnState(n, &poller{dial(), &byServers})
			if err != nil {
				t.Fatal(err)
			}
			if err := banyan.Cast(outside(n), ref, pollNow{}); err != nil {
				t.Fatal(err)
			}
			inPlain := &poller{dial(), &byPlain}
			plain(t, n, func(self *banyan.Self) error {
				for {
					self.SendAfter(pollPause, pollNow{})
					if err := inPlain.poll(); err != nil {
						return err
					}
					if _, err := self.Receive(self); err != nil {
						return err
					}
				}
			})
			inGoroutine := &poller{dial(), &byGoroutines}
			go func() {
				for pause := time.After(pollPause); inGoroutine.poll() == nil; pause = time.After(pollPause) {
					<-pause
				}
			}()
		}
		measure := func(rounds int64) {
			byServers.Store(0)
			byPlain.Store(0)
			byGoroutines.Store(0)
			for byGoroutines.Load() < each*rounds {
				<-time.After(pollPause)
			}
		}
		measure(5) // a warm-up
		measure(10)
		servers, plains, goroutines := byServers.Load(), byPlain.Load(), byGoroutines.Load()
		t.Logf("rounds: %d by servers, %d by plain processes, %d by goroutines", servers, plains, goroutines)
		if min(servers, plains) < goroutines*2/3 {
			t.Error("processes fall behind goroutines")
		}
	})
}

// Each first turn blocks until all have started.
func TestFirstTurnsBlockTogetherOnBusyNode(t *testing.T) {
	onBusyNode(t, 100, func(t *testing.T, n *banyan.Node) {
		const each = 200
		var started, done sync.WaitGroup
		var mu sync.RWMutex
		mu.Lock()
		started.Add(2 * each)
		construct := func(context.Context, *banyan.Self) (*poller, error) {
			started.Done()
			mu.RLock()
			defer mu.RUnlock()
			return &poller{}, nil
		}
		release := make(chan struct{})
		for range each {
			done.Go(func() {
				if _, err := banyan.Spawn(n, construct); err != nil {
					t.Error(err)
				}
			})
			plain(t, n, func(*banyan.Self) error {
				started.Done()
				<-release
				return nil
			})
		}
		all := make(chan struct{})
		go func() {
			started.Wait()
			close(all)
		}()
		defer done.Wait()
		defer mu.Unlock()
		defer close(release)
		next(t, all)
	})
}
