// SPDX-License-Identifier: Apache-2.0

package sick

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// patient is a server that does not do well.
type patient struct{ until <-chan struct{} }

// wait has it wait in its handler for as long as the node runs.
type wait struct{}

// Cast waits.
func (wait) Cast(p *patient, _ *banyan.Self) error { <-p.until; return nil }

// work takes it some milliseconds.
type work struct{}

// Cast works.
func (work) Cast(p *patient, _ *banyan.Self) error {
	t := time.NewTimer(5 * time.Millisecond)
	defer t.Stop()
	select {
	case <-t.C:
	case <-p.until:
	}
	return nil
}

// hello takes no time.
type hello struct{ N int }

// Cast does nothing.
func (hello) Cast(*patient, *banyan.Self) error { return nil }

// fail is a message that its handler cannot stand.
type fail struct{}

// Info fails.
func (p *patient) Info(_ *banyan.Self, m any) error {
	if _, ok := m.(fail); ok {
		return errors.New("out of paper")
	}
	return nil
}

// Fall makes a node of the demo ill until ctx ends, or it is cured after that time; 0: never. Both are events. Each
// has two illnesses, by its name:
//
//	a    a process that hangs, and one whose mailbox grows
//	b    too much to do for its processor, and a process that crashes again and again
//	c    a link that comes and goes, and one key that gets nearly all requests
func Fall(ctx context.Context, n *banyan.Node, cure time.Duration) error {
	end := func() {}
	if cure > 0 {
		ctx, end = context.WithTimeout(ctx, cure)
	}
	constructor := func(start func(self *banyan.Self)) func(context.Context, *banyan.Self) (*patient, error) {
		return func(_ context.Context, self *banyan.Self) (*patient, error) {
			if start != nil {
				start(self)
			}
			return &patient{ctx.Done()}, nil
		}
	}
	items := []supervisor.Item{supervisor.Intensity(1000, time.Second)}
	add := func(name string, start func(*banyan.Self)) {
		items = append(items, supervisor.Worker(name, constructor(start), supervisor.With(banyan.Name(banyan.Atom(name))), supervisor.Shutdown(supervisor.Kill)))
	}
	to := func(name string) banyan.Named[*patient] { return banyan.At[*patient](banyan.Atom(name), n.Name()) }
	out := n.Context(ctx)
	var illness []func()
	switch short, _, _ := strings.Cut(string(n.Name()), "@"); short {
	case "a":
		add("hangs", nil)
		add("too_slow", nil)
		illness = append(illness, func() { _ = banyan.Cast(out, to("hangs"), wait{}) }) // it lives
		for sender := range 60 {                                                        // each waits a little for room in a long queue
			most := 15_000
			if sender < 3 { // these go on, a little faster than it works
				most = 50_000
			}
			illness = append(illness, func() {
				every(ctx, 10*time.Millisecond, func() {
					if pid, ok := n.Whereis("too_slow"); ok {
						if i, _ := n.Info(pid); i.Queue < most { // more would only be refused
							_ = banyan.Cast(out, to("too_slow"), work{}) // likewise
						}
					}
				})
			})
		}
	case "b":
		add("printer", func(self *banyan.Self) {
			if ctx.Err() == nil {
				self.SendAfter(700*time.Millisecond, fail{})
			}
		})
		runtime.GOMAXPROCS(1)
		for range 15 {
			illness = append(illness, func() { burn(ctx) })
		}
	case "c":
		for i := range 8 {
			add(fmt.Sprintf("key_%d", i+1), nil)
		}
		illness = append(illness, func() {
			every(ctx, 10*time.Millisecond, func() {
				for i := range 30 {
					_ = banyan.Cast(out, to("key_3"), hello{i}) // it lives
				}
				_ = banyan.Cast(out, to("key_5"), hello{}) // likewise
			})
		}, func() {
			cut := func() { n.Disconnect("a@127.0.0.1") }
			cut() // the illness begins with the first loss
			every(ctx, 2*time.Second, cut)
		})
	}
	if _, err := supervisor.New("sick", supervisor.OneForOne, items...).Start(n); err != nil {
		end()
		return err
	}
	note(n, "injecting fault")
	go func() { // ends with ctx
		<-ctx.Done()
		end()
		if cure > 0 {
			note(n, "fault removed")
		}
	}()
	for _, f := range illness {
		go f() // ends with ctx
	}
	return nil
}

// note makes an event of it, so that one can see how soon an alarm follows.
func note(n *banyan.Node, what string) {
	if m := sysmon.Of(n); m != nil {
		m.Note(sysmon.Event{What: sysmon.Action, On: string(n.Name()), Text: string(n.Name()) + " " + what})
	}
}

// every does something again and again.
func every(ctx context.Context, d time.Duration, f func()) {
	for t := time.NewTicker(d); ; {
		select {
		case <-t.C:
			f()
		case <-ctx.Done():
			t.Stop()
			return
		}
	}
}

// burn keeps a processor busy for two fifths of the time: the node is slow, and still answers.
func burn(ctx context.Context) {
	const round, busy = 500 * time.Millisecond, 200 * time.Millisecond
	every(ctx, round, func() {
		for began := time.Now(); time.Since(began) < busy; {
			for range 1 << 16 { // a look at the clock now and then
			}
		}
	})
}
