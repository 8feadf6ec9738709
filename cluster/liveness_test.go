// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/dist"
)

var livenessRuns = flag.Int("liveness.runs", 1, "how often TestSilenceWithoutConfirmations tries each case")

// Silence is noticed within three seconds also if those who should confirm it leave, or fall silent too.
func TestSilenceWithoutConfirmations(t *testing.T) {
	for _, k := range []struct{ nodes, silent, leave int }{{4, 1, 1}, {5, 1, 3}, {4, 2, 0}, {5, 4, 0}} {
		t.Run(fmt.Sprintf("%+v", k), func(t *testing.T) {
			var all spread
			for run := range *livenessRuns {
				synctest.Test(t, func(t *testing.T) {
					w := quietWorld(t, k.nodes)
					w.together()
					<-time.After(2 * time.Second)
					silent, stay := w.names[:k.silent], w.names[k.silent+k.leave:]
					for _, name := range silent {
						w.sim.Isolate(name)
					}
					var wg sync.WaitGroup
					for _, name := range w.names[k.silent:][:k.leave] {
						wg.Go(func() {
							<-time.After(time.Duration((run+10)%20) * 30 * time.Millisecond)
							w.c[name].Leave(t.Context())
						})
					}
					all = append(all, w.each(stay, is(silent[0], cluster.Up, cluster.Unreachable))...)
					w.sim.HealAll() // before the gossip's own verdict, as a rule
					wg.Wait()
					w.names = slices.Concat(silent, stay)
					w.awaitAll(settled)
				})
			}
			t.Log(all)
			if slices.Max(all) > 3*time.Second {
				t.Error("that is too late")
			}
		})
	}
}

// filter is a firewall before one node's gossip. Its links pass.
type filter struct {
	cluster.Network
	noPackets, noStreams atomic.Bool
}

// cut blocks all gossip that the node sends, or lets it pass again.
func (f *filter) cut(on bool) {
	f.noPackets.Store(on)
	f.noStreams.Store(on)
}

func (f *filter) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if f.noStreams.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return f.Network.Dial(ctx, addr)
}

func (f *filter) ListenPacket(addr string) (net.PacketConn, error) {
	p, err := f.Network.ListenPacket(addr)
	return filtered{p, f}, err
}

type filtered struct {
	net.PacketConn
	by *filter
}

func (p filtered) WriteTo(b []byte, to net.Addr) (int, error) {
	if p.by.noPackets.Load() {
		return len(b), nil
	}
	return p.PacketConn.WriteTo(b, to)
}

// startFiltered adds a node behind a filter.
func (w *world) startFiltered(name string) *filter {
	w.sim.Start(name)
	f := &filter{Network: w.sim.Host(name)}
	w.change = func(c *cluster.Config) { c.Network = f }
	w.start(name)
	w.change, w.names = nil, append(w.names, name)
	return f
}

// never fails if a node sees something within a time.
func (w *world) never(c *cluster.Cluster, d time.Duration, bad func(cluster.Member) bool) {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	for e := range c.Events(ctx) {
		if e.Kind != cluster.Snapshot && bad(e.Member) {
			w.t.Errorf("%s sees %s as %v and %v", c.Node().Name(), e.Member.Name, e.Member.State, e.Member.Reach)
		}
	}
}

func unreachable(m cluster.Member) bool { return m.Reach == cluster.Unreachable }

// A node whose gossip was cut off spreads verdicts on healthy members. Nobody acts on them while heartbeats arrive,
// unless they stay without a refutation.
func TestFalseVerdictsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		f := w.startFiltered("n03@sim")
		w.awaitAll(settled)
		<-time.After(2 * time.Second)
		f.cut(true)
		time.AfterFunc(1600*time.Millisecond, func() { f.cut(false) })
		var wg sync.WaitGroup
		wg.Go(func() { w.never(w.c["n03@sim"], 3*time.Second, unreachable) })
		wg.Go(func() { w.never(w.c["n01@sim"], 3*time.Second, unreachable) })
		wg.Wait()
		w.awaitAll(settled)
		f.cut(true)
		w.await(w.c["n03@sim"], 5*time.Minute, "a verdict", func(all []cluster.Member) bool {
			return slices.ContainsFunc(all, unreachable)
		})
	})
}

// A node that is short of CPU misses probes for seconds, and heartbeats for less than a second. It keeps its links.
func TestShortPauseDoesNotConfirmVerdict(t *testing.T) {
	const slow, pause = "n03@sim", 650 * time.Millisecond
	for name, test := range map[string]struct {
		pauseAt     time.Duration
		unreachable bool // because the verdict stays without a refutation
	}{
		"when the verdict is reached": {pauseAt: time.Second},
		"while the verdict waits":     {pauseAt: 1600 * time.Millisecond},
		"after the verdict is taken":  {pauseAt: 6 * time.Second, unreachable: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 2)
				f := w.startFiltered(slow)
				w.awaitAll(settled)
				<-time.After(2 * time.Second)
				linksLost := w.countLostLinks(slow)

				f.cut(true)
				time.AfterFunc(test.pauseAt, func() { w.sim.Isolate(slow) })
				time.AfterFunc(test.pauseAt+pause, func() {
					w.sim.HealAll()
					f.cut(false)
				})
				w.never(w.c["n01@sim"], test.pauseAt+3*time.Second, func(m cluster.Member) bool {
					return unreachable(m) && !test.unreachable
				})
				w.awaitAll(settled)
				if n := linksLost.Load(); n > 0 {
					t.Errorf("%s has lost %d links", slow, n)
				}
			})
		})
	}
}

// countLostLinks counts the connections that a node loses from now on.
func (w *world) countLostLinks(name string) *atomic.Int64 {
	var lost atomic.Int64
	_, err := banyan.Go(w.sim.Node(name), func(self *banyan.Self) error {
		self.MonitorNodes(true)
		for {
			if _, err := self.Receive(self.Context(), banyan.OfType[banyan.NodeDown]()); err != nil {
				return err
			}
			lost.Add(1)
		}
	})
	if err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
	return &lost
}

// A member without a link is not given up while its gossip answers, be it by connections only.
func TestMemberThatAnswersIsNotGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		f := w.startFiltered("n02@sim")
		w.awaitAll(settled)
		<-time.After(time.Second)
		w.spoilLink("n01@sim", "n02@sim")
		w.never(w.c["n01@sim"], 5*time.Second, unreachable)
		f.noPackets.Store(true)
		w.never(w.c["n01@sim"], 5*time.Second, unreachable)
		w.await(w.c["n01@sim"], time.Second, "n02 suspect", is("n02@sim", cluster.Up, cluster.Suspect))
	})
}

// spoilLink ends the link between two nodes, for good.
func (w *world) spoilLink(a, b string) {
	n := w.sim.Node(a)
	if err := n.Transport().(*dist.Transport).SetCookie(banyan.Atom(b), "another cookie"); err != nil {
		w.t.Fatal(err)
	}
	n.Disconnect(banyan.Atom(b))
}
