// SPDX-License-Identifier: Apache-2.0

//go:build unix

package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"net"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// An idle node sends as many gossip packets, stream writes and heartbeats in a large cluster as in a small one.
// db.TestIdleTrafficIsFlat counts the messages of the database.
func TestIdleMessagesAreFlat(t *testing.T) {
	needs.Nightly(t)
	// Each end of a connection has about 210 KB of buffers and atom caches, and this process holds all of them:
	// 1.3 GB for 80 nodes, and 8 GB for 200. Both sizes are the last before the heartbeat interval doubles.
	const small, large = 20, 80
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	if few, many := idleMessages(t, small), idleMessages(t, large); many > 1.2*few {
		t.Errorf("a node sends %.1f messages per second among %d, and %.1f among %d", many, large, few, small)
	}
}

func idleMessages(t *testing.T, n int) (perSecond float64) {
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Uint64
		w := quietWorld(t, n)
		w.change = func(c *cluster.Config) { c.Network = countingNetwork{c.Network, &writes} }
		w.startAll(func(*cluster.Cluster) {})
		w.count(w.names, n, cluster.Member.Usable)
		sent := func() (gossip, ticks float64) {
			for _, name := range w.names { // a tick has 4 bytes, so any other frame counts as several
				ticks += float64(w.sim.Node(name).Transport().(*dist.Transport).Stats().BytesOut) / 4
			}
			return float64(writes.Load()), ticks
		}
		const window = time.Minute
		<-time.After(window) // the news of the joins is still spreading
		gossip0, ticks0 := sent()
		<-time.After(window)
		gossip, ticks := sent()
		scale := float64(n) * window.Seconds()
		gossip, ticks = (gossip-gossip0)/scale, (ticks-ticks0)/scale
		perSecond = gossip + ticks
		t.Logf("%d nodes: each sends %.1f messages per second: %.1f of gossip, %.1f ticks", n, perSecond, gossip, ticks)
		w.killAll(w.names)
	})
	return perSecond
}

// countingNetwork counts packets, and the writes to streams.
type countingNetwork struct {
	cluster.Network
	writes *atomic.Uint64
}

func (n countingNetwork) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := n.Network.ListenPacket(addr)
	return countingSocket{c, n.writes}, err
}

func (n countingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return countingConn{c, n.writes}, nil
}

type countingSocket struct {
	net.PacketConn
	writes *atomic.Uint64
}

func (c countingSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	c.writes.Add(1)
	return c.PacketConn.WriteTo(b, to)
}

type countingConn struct {
	net.Conn
	writes *atomic.Uint64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.writes.Add(2) // and the answer
	return c.Conn.Write(b)
}

var detectionRuns = flag.Int("detection.runs", 0, "TestDetectionTimes: failures per cluster size and kind")

// TestDetectionTimes prints how long idle nodes take to detect a failure, at times spread over the timers' periods.
func TestDetectionTimes(t *testing.T) {
	if *detectionRuns == 0 {
		t.Skip("it only measures: use -detection.runs")
	}
	for _, n := range []int{3, 5, 20} {
		for _, kind := range []string{"kill", "silence"} {
			var suspect, unreachable spread
			for run := range *detectionRuns {
				synctest.Test(t, func(t *testing.T) {
					w := quietWorld(t, n)
					w.together()
					<-time.After(6*time.Second + time.Duration(run)*1200*time.Millisecond/time.Duration(*detectionRuns))
					victim, others := w.names[n-1], w.names[:n-1]
					first, last := make(chan spread), make(chan spread)
					go func() { last <- w.each(others, is(victim, cluster.Up, cluster.Unreachable)) }()
					go func() {
						first <- w.each(others, func(all []cluster.Member) bool {
							return all[n-1].Name == banyan.Atom(victim) && !all[n-1].Usable()
						})
					}()
					synctest.Wait()
					if kind == "kill" {
						w.sim.Kill(victim)
					} else {
						w.sim.Isolate(victim)
					}
					suspect, unreachable = append(suspect, <-first...), append(unreachable, <-last...)
					if kind != "kill" {
						others = w.names
					}
					w.killAll(others)
				})
			}
			slices.Sort(unreachable)
			fmt.Printf("%d nodes, %s: not usable %v; Unreachable %v, 95th percentile %.3g s\n", n, kind, suspect,
				unreachable, unreachable[len(unreachable)*95/100].Seconds())
		}
	}
}
