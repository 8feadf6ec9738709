// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// remoteCallTests: 64 callers of one server on the other node.
func remoteCallTests() []*test {
	t := &test{row: "10", name: "remote-calls-64", title: "remote calls, 64 callers", n: 300_000, paired: true,
		figures: []figure{rate("calls", 150_000, 3), peak(0)}, module: "remote", function: "calls"}
	t.client[ours], t.server[ours] = remoteCalls, adderServer
	t.client[plain], t.server[plain] = plainCalls, plainEchoServer
	one := &test{row: "10", name: "remote-call-1", title: "remote calls, one caller", n: 20_000, paired: true,
		figures: []figure{rate("calls", 0, 0)}, module: "remote", function: "call"}
	one.client[ours], one.server[ours] = remoteCallsOf(1), adderServer
	one.client[plain], one.server[plain] = plainPingPong, plainEchoServer
	tests := []*test{t, one}
	for _, by := range []struct {
		name, title string
		call        func(b *bench, n *banyan.Node, ctx context.Context, to banyan.Ref[*adder])
	}{
		{"remote-call-process", "remote calls, one plain process", func(b *bench, n *banyan.Node, _ context.Context, to banyan.Ref[*adder]) {
			b.inProcess(n, func(self *banyan.Self) { askAll(b, self, to, b.n) })
		}},
		{"remote-call-goroutine", "remote calls, one goroutine outside", func(b *bench, _ *banyan.Node, ctx context.Context, to banyan.Ref[*adder]) {
			askAll(b, ctx, to, b.n)
		}},
	} {
		x := *one
		x.name, x.title = by.name, by.title
		x.client[ours] = func(b *bench) {
			n, ctx := b.remote("client", 0)
			to := findAdder(b, ctx)
			start := time.Now()
			by.call(b, n, ctx, to)
			b.rate(b.n, start)
		}
		tests = append(tests, &x)
	}
	large := &test{row: "10", name: "remote-call-1MiB", title: "remote calls with 1 MiB, one goroutine outside", n: 1000, paired: true,
		figures: []figure{rate("calls", 0, 0)}, module: "remote", function: "large_call"}
	large.client[ours], large.server[ours], large.missing[plain] = remoteLargeCalls, adderServer, "not compared"
	return append(tests, large)
}

// weigh asks for the size of a body.
type weigh struct{ Body []byte }

// Call tells it.
func (m weigh) Call(*adder, *banyan.Self) (int, error) { return len(m.Body), nil }

func remoteLargeCalls(b *bench) {
	_, ctx := b.remote("client", 0)
	to, body := findAdder(b, ctx), bytes.Repeat([]byte{1}, 1<<20)
	start := time.Now()
	for range b.n {
		size, err := banyan.Call(ctx, to, weigh{body})
		b.must(err)
		b.equal("size", size, len(body))
	}
	b.rate(b.n, start)
}

// findAdder gives a handle of the server's adder.
func findAdder(b *bench, ctx context.Context) banyan.Ref[*adder] {
	to, err := banyan.Call(ctx, banyan.At[*adder]("adder", serverNode), meetAdder{})
	b.must(err)
	return to
}

// meetAdder gives a handle of an adder.
type meetAdder struct{}

// Call does.
func (meetAdder) Call(_ *adder, self *banyan.Self) (banyan.Ref[*adder], error) {
	return banyan.RefOf[*adder](self.Node(), self.PID())
}

func adderServer(b *bench) {
	n, _ := b.remote("server", 0)
	a := &adder{}
	spawn(b, n, a, banyan.Name("adder"))
	b.ready("")
	b.figure("calls", float64(a.calls))
}

const remoteCallers = 64

func remoteCalls(b *bench) { remoteCallsOf(remoteCallers)(b) }

func remoteCallsOf(callers int) work {
	return func(b *bench) {
		n, ctx := b.remote("client", 0)
		to := findAdder(b, ctx)
		var wg sync.WaitGroup
		wg.Add(callers)
		start := time.Now()
		for range callers {
			cast(b, ctx, spawn(b, n, &asker{b, to, &wg}), askMany{b.n / callers})
		}
		wg.Wait()
		b.rate(b.n/callers*callers, start) // each reply was checked
	}
}

// plainCalls has a socket for each caller.
func plainCalls(b *bench) {
	var wg sync.WaitGroup
	start := time.Now()
	for range remoteCallers {
		c := b.dial()
		wg.Go(func() {
			r := bufio.NewReader(c)
			for i := range b.n / remoteCallers {
				b.roundTrip(c, r, i)
			}
		})
	}
	wg.Wait()
	b.rate(b.n/remoteCallers*remoteCallers, start)
}
