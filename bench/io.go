// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/bench/internal/mixed"
)

const (
	pollEvery    = time.Second
	pollDelay    = 100 * time.Millisecond
	mixedServers = 1000
	// pollSetup delays the first rounds, so that they do not compete with the start of the other servers.
	pollSetup = 500 * time.Millisecond
)

// ioTests has servers whose handlers wait for a socket, on two CPUs that are busy.
func ioTests() []*test {
	var tests []*test
	for _, servers := range []int{200, 5000} {
		for _, row := range []pollRow{{servers, 1, 0}, {servers, 2, 0}, {servers, 100, 0}, {servers, 0, 2}} {
			tests = append(tests, row.test())
		}
	}
	t := queryTest("io-mixed", "1000 servers, 2 ms of JSON around a query of 50 ms", "mixed", mixedServers)
	t.figures = []figure{
		{key: "rate", label: "handled", unit: "/s", beside: 0.9},
		{key: "work", label: "computing in one handler, undisturbed", unit: "ms", lower: true},
	}
	t.client[ours] = mixedHandlers
	t.client[plain] = mixedGoroutines
	return append(tests, t)
}

// queryTest returns a row in which all implementations query the same server, which is written in Go.
func queryTest(name, title, function string, servers int) *test {
	t := &test{row: "9", name: name, title: title, n: 5, seconds: true, paired: true,
		module: "busy", function: function, erlArgs: []string{"+S", "2", "-servers", strconv.Itoa(servers)}}
	for c := range contenders {
		t.server[c] = func(b *bench) { b.listen(mixed.Serve) }
	}
	return t
}

// dialAll opens n connections to the query server. They stay open until the program exits.
func (b *bench) dialAll(n int) []net.Conn {
	conns := make([]net.Conn, n)
	for i := range conns {
		conn, err := mixed.Dial(b.peer)
		if errors.Is(err, syscall.EMFILE) {
			b.failf("open %d connections: %v: raise ulimit -n", n, err)
		}
		b.must(err)
		conns[i] = conn
	}
	return conns
}

// A pollRow has servers that each make one query per second, alongside handlers or goroutines that only compute.
//
// In all implementations, a round first restarts its timer and then makes the query. A round that begins late thus
// delays all later ones, and none is made up for.
type pollRow struct{ servers, handlers, goroutines int }

func (r pollRow) test() *test {
	kind := "handlers"
	if r.goroutines > 0 {
		kind = "goroutines"
	}
	busy := r.handlers + r.goroutines
	name := fmt.Sprintf("io-%d-%s-%d", r.servers, kind, busy)
	title := fmt.Sprintf("%d servers wait 100 ms for I/O each second, computing %s: %d", r.servers, kind, busy)
	t := queryTest(name, title, "poll", r.servers)
	t.erlArgs = append(t.erlArgs, "-computing", strconv.Itoa(busy))
	t.figures = []figure{
		{key: "rate", label: "rounds", unit: "/s", beside: 0.9},
		{key: "bursts", label: "work done meanwhile", unit: "bursts/s (Erlang's are its own)"},
	}
	t.client[ours] = r.runServers
	t.client[plain] = r.runGoroutines
	return t
}

func (r pollRow) runServers(b *bench) {
	runtime.GOMAXPROCS(2)
	n, ctx := b.local()
	conns := b.dialAll(r.servers)
	w := b.newWindow(pollSetup)
	for _, conn := range conns {
		_, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*querier, error) {
			banyan.CastAfter(self, pollSetup+rand.N(pollEvery), pollRound{})
			return &querier{b: b, w: w, conn: conn}, nil
		})
		b.must(err)
	}
	for range r.handlers {
		cast(b, ctx, spawn(b, n, w), computeToEnd{})
	}
	for range r.goroutines {
		go w.compute()
	}
	w.report(b)
}

func (r pollRow) runGoroutines(b *bench) {
	runtime.GOMAXPROCS(2)
	conns := b.dialAll(r.servers)
	w := b.newWindow(pollSetup)
	for _, conn := range conns {
		timer := time.NewTimer(pollSetup + rand.N(pollEvery))
		go func() {
			for range timer.C {
				timer.Reset(pollEvery)
				b.must(mixed.Query(conn, pollDelay))
				w.count()
			}
		}()
	}
	for range r.handlers + r.goroutines {
		go w.compute()
	}
	w.report(b)
}

type computeToEnd struct{}

// Cast does not return until the window closes.
func (computeToEnd) Cast(w *window, _ *banyan.Self) error {
	w.compute()
	return nil
}

// A querier is a server with its own connection to the query server.
type querier struct {
	b    *bench
	w    *window
	conn net.Conn
	me   banyan.Ref[*querier] // only for mixedRound
}

type pollRound struct{}

// Cast restarts the timer and makes a query.
func (pollRound) Cast(q *querier, self *banyan.Self) error {
	if q.w.over() {
		return nil
	}
	banyan.CastAfter(self, pollEvery, pollRound{})
	q.b.must(mixed.Query(q.conn, pollDelay))
	q.w.count()
	return nil
}

type mixedRound struct{}

// Cast runs the mixed handler, and casts the next round.
func (mixedRound) Cast(q *querier, self *banyan.Self) error {
	if q.w.over() {
		return nil
	}
	q.b.must(mixed.Handle(q.conn))
	q.w.count()
	return banyan.Cast(self, q.me, mixedRound{})
}

func mixedHandlers(b *bench) {
	runtime.GOMAXPROCS(2)
	reportMixedWork(b)
	n, ctx := b.local()
	var queriers []*querier
	for _, conn := range b.dialAll(mixedServers) {
		q := &querier{b: b, conn: conn}
		q.me = spawn(b, n, q)
		queriers = append(queriers, q)
	}
	w := b.newWindow(0)
	for _, q := range queriers {
		q.w = w // before its first message
		cast(b, ctx, q.me, mixedRound{})
	}
	w.report(b)
}

func mixedGoroutines(b *bench) {
	runtime.GOMAXPROCS(2)
	reportMixedWork(b)
	conns := b.dialAll(mixedServers)
	w := b.newWindow(0)
	for _, conn := range conns {
		go func() {
			for !w.over() {
				b.must(mixed.Handle(conn))
				w.count()
			}
		}()
	}
	w.report(b)
}

// reportMixedWork reports the shortest time that a handler computes for. It depends on the machine and on the version
// of Go, and shows how comparable Erlang's work is.
func reportMixedWork(b *bench) {
	shortest := time.Duration(math.MaxInt64)
	for range 100 {
		start := time.Now()
		b.must(mixed.Work())
		b.must(mixed.Work())
		shortest = min(shortest, time.Since(start))
	}
	b.figure("work", shortest.Seconds()*1e3)
}
