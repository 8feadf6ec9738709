// SPDX-License-Identifier: Apache-2.0

package main

import (
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// remoteCallTests measures calls from a handler. The main rows measure calls from goroutines.
func remoteCallTests() []*test {
	t := &test{row: "10", name: "remote-call-1", title: "remote calls, one caller", n: 20_000, paired: true,
		figures: []figure{rate("calls", 0, 0)}, module: "remote", function: "call"}
	t.client[ours], t.server[ours] = remoteCalls, adderServer
	t.client[plain], t.server[plain] = plainPingPong, plainEchoServer
	return []*test{t}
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

func remoteCalls(b *bench) {
	n, ctx := b.remote("client", 0)
	to, err := banyan.Call(ctx, banyan.At[*adder]("adder", serverNode), meetAdder{})
	b.must(err)
	var wg sync.WaitGroup
	wg.Add(1)
	start := time.Now()
	cast(b, ctx, spawn(b, n, &asker{b, to, &wg}), askMany{b.n})
	wg.Wait()
	b.rate(b.n, start) // each reply was checked
}
