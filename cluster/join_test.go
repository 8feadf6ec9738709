// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
)

// blackhole is a simulated network in which nothing answers in 198.18.0.0/16. It counts the other connections.
type blackhole struct {
	cluster.Network
	dials atomic.Int64
}

func (b *blackhole) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, "198.18.") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	b.dials.Add(1)
	return b.Network.Dial(ctx, addr)
}

func silentHosts(n int) (ips []net.IP, addrs static) {
	for i := range n {
		ips = append(ips, net.IPv4(198, 18, byte(i>>8), byte(i)))
		addrs = append(addrs, fmt.Sprint(ips[i], ":7946"))
	}
	return ips, addrs
}

func (p *pages) option() banyantest.ClusterOption {
	return banyantest.NodeOptions(banyan.WithLogger(slog.New(slog.NewTextHandler(p, nil))))
}

// count is how many lines have all these words.
func (p *pages) count(words ...string) (n int) {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	for line := range strings.Lines(p.text.String()) {
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
			n++
		}
	}
	return n
}

// Seeds whose hosts are switched off neither hold up a start nor make it go on alone.
func TestSilentSeeds(t *testing.T) {
	for _, byName := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.sim.Start("b@sim")
			ips, addrs := silentHosts(14)
			hosts := map[string][]net.IP{"seeds": append(ips, w.sim.Host("n01@sim").IP())}
			w.seeds = append(addrs, w.addr("n01@sim"))
			if byName {
				w.seeds = static{"seeds"}
			}
			w.change = func(c *cluster.Config) { c.Network = names{&blackhole{Network: c.Network}, hosts} }
			began := time.Now()
			c := w.start("b@sim")
			if _, ok := c.Member("n01@sim"); !ok || time.Since(began) > 2*time.Second {
				t.Errorf("by name %v: after %v b sees\n%s", byName, time.Since(began), describe(c))
			}
		})
	}
}

// mute returns an address that accepts connections and never answers, as a paused node does.
func (w *world) mute() string {
	host := w.sim.Host("mute")
	l, err := host.Listen(":7946")
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { l.Close() })
	return net.JoinHostPort(host.IP().String(), "7946")
}

func TestFirstStartDoesNotWaitForHostsThatAreOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.sim.Start("a@sim")
		_, w.seeds = silentHosts(2)
		w.change = func(c *cluster.Config) { c.Network = &blackhole{Network: c.Network} }
		began := time.Now()
		w.start("a@sim")
		if d := time.Since(began); d > 1500*time.Millisecond {
			t.Errorf("Start took %v of virtual time", d)
		}
	})
}

// slowToAccept delays each connection, as a lost SYN does.
type slowToAccept struct{ cluster.Network }

func (n slowToAccept) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !backoff.Sleep(ctx, time.Second) {
		return nil, ctx.Err()
	}
	return n.Network.Dial(ctx, addr)
}

func TestPromptStartFindsASlowSeedBeforeItClaimsToBeAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node, cfg := w.sim.Start("a@sim"), w.config("a@sim")
		cfg.Network = slowToAccept{cfg.Network}
		hooks, began := friend.Of[cluster.Cluster](), time.Now()
		c, err := hooks.StartPromptly(t.Context(), node, cfg)
		if d := time.Since(began); err != nil || d > 500*time.Millisecond {
			t.Fatalf("StartPromptly returned %v after %v of virtual time", err, d)
		}
		unreached := hooks.Unreached(t.Context(), c, true)
		if _, ok := c.Member("n01@sim"); !ok || len(unreached) > 0 {
			t.Errorf("the unreached addresses are %v, and the node sees\n%s", unreached, describe(c))
		}
	})
}

func TestSeedThatHangsDoesNotDelayOneFoundLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node, cfg := w.sim.Start("b@sim"), w.config("b@sim")
		cfg.Discovery = []cluster.Discovery{static{w.mute()}, lateAnswer{cfg.Discovery[0]}}
		began := time.Now()
		if _, err := cluster.Start(t.Context(), node, cfg); err != nil {
			t.Fatal(err)
		}
		if nodes, d := cluster.Nodes(node), time.Since(began); len(nodes) != 2 || d > 2500*time.Millisecond {
			t.Errorf("Start returned after %v of virtual time with the nodes %v", d, nodes)
		}
	})
}

// A seed that hangs may be a member. A node that gave up on it early would start a second cluster.
func TestStartJoinsASeedThatIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node := w.sim.Start("b@sim")
		w.sim.Host("n01@sim").Pause(2500 * time.Millisecond) // a handshake may take 3 s
		w.start("b@sim")
		if nodes := cluster.Nodes(node); len(nodes) != 2 {
			t.Errorf("Start returned with the nodes %v, want two", nodes)
		}
	})
}

// A connection to an unknown node ends the backoff of the seeds, as when the DNS records of new pods appear late.
func TestConnectionEndsTheBackoffOfSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.sim.Start("a@sim")
		w.sim.Start("b@sim")
		w.seeds = static{w.addr("b@sim")}
		a := w.start("a@sim")
		<-time.After(20 * time.Second) // virtual time, in which the backoff reaches its maximum
		w.start("b@sim")               // its only seed is itself
		w.sim.Connect("a@sim", "b@sim")
		w.await(a, time.Second, "both members", usable("a@sim", "b@sim"))
	})
}

// A node that goes on alone says why its seeds were of no use.
func TestLoneStartNamesTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pages
		w := newWorld(t, 1, p.option())
		w.sim.Start("b@sim")
		w.seeds = static{"mistyped", "198.18.0.1", w.mute()}
		w.change = func(c *cluster.Config) { c.Network = &blackhole{Network: c.Network} }
		w.start("b@sim")
		if p.count("waiting for other nodes", "198.18.0.1") != 1 {
			t.Error("the log does not say whom it waits for")
		}
		if p.count("no other node", "mistyped", "no such host") != 1 {
			t.Error("the log does not name the seed")
		}
	})
}

// The address of a lost member is given to another node, of this cluster or of another one. That is no reason to
// exchange all state, or to log, every second.
func TestAddressOfALostMemberIsReused(t *testing.T) {
	for _, of := range []string{"shop", "bank"} {
		synctest.Test(t, func(t *testing.T) {
			var p pages
			w := newWorld(t, 1, p.option())
			w.sim.Start("b@sim")
			b := &blackhole{Network: w.sim.Host("b@sim")}
			w.change = func(c *cluster.Config) { c.Network = b }
			c := w.start("b@sim")
			w.sim.Kill("n01@sim")
			w.await(c, settled, "n01 unreachable", is("n01@sim", cluster.Up, cluster.Unreachable))
			w.sim.Restart("n01@sim") // its host, for the gossip of the new one
			w.sim.Start("new@sim")
			w.change = func(c *cluster.Config) {
				c.Cluster, c.Network, c.Listen = of, w.sim.Host("n01@sim"), w.addr("n01@sim")
			}
			w.start("new@sim")
			<-time.After(5 * time.Second)
			b.dials.Store(0)
			<-time.After(25 * time.Second)
			if n := b.dials.Load(); of == "shop" && n > 5 {
				t.Errorf("%d connections", n)
			}
			if n := p.count("discovered node does not belong"); of == "bank" && (n == 0 || n > 8) {
				t.Errorf("%d lines", n)
			}
		})
	}
}
