// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/simnet"
)

func TestRoutine(t *testing.T) {
	const suspectType = 3
	for _, c := range []struct {
		name    string
		message []byte
		want    bool
	}{
		{"ping", []byte{pingType, 1}, true},
		{"ack", []byte{ackType}, true},
		{"ping with a report", []byte{compoundType, 2, 0, 2, 0, 1, pingType, 9, userType}, true},
		{"ping with a suspicion", []byte{compoundType, 2, 0, 2, 0, 1, pingType, 9, suspectType}, false},
		{"suspicion", []byte{suspectType, 1}, false},
		{"empty", nil, false},
		{"truncated lengths", []byte{compoundType, 2, 0, 1}, false},
		{"truncated part", []byte{compoundType, 1, 0, 2, pingType}, false},
		{"empty part", []byte{compoundType, 1, 0, 0}, false},
	} {
		if got := routine(c.message); got != c.want {
			t.Errorf("%s: routine = %v", c.name, got)
		}
	}
}

// observer is the Handler and the Network of one node, and records what it receives and sends.
type observer struct {
	*simnet.Host
	g *Gossip

	mu      sync.Mutex
	meta    map[string]string
	reports map[string]bool
	sent    []time.Time
}

func (o *observer) Check(ID, []byte) error { return nil }
func (o *observer) Direct([]byte)          {}
func (o *observer) Silent(id ID)           { o.Alive(id, "", []byte("silent")) }

func (o *observer) Alive(id ID, _ string, meta []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.meta[id.Name] = string(meta)
}

func (o *observer) Report(b []byte) News {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reports[string(b)] {
		return Old
	}
	o.reports[string(b)] = true
	return New
}

func (o *observer) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := o.Host.ListenPacket(addr)
	return observedSocket{c, o}, err
}

type observedSocket struct {
	net.PacketConn
	o *observer
}

func (s observedSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	s.o.mu.Lock()
	s.o.sent = append(s.o.sent, time.Now())
	s.o.mu.Unlock()
	return s.PacketConn.WriteTo(b, to)
}

// unaligned returns how many packets were sent between two aligned times since the last call, and how many in all.
func (o *observer) unaligned() (between, all int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, at := range o.sent {
		if align.From(at, align.Heartbeat) < align.Heartbeat-10*time.Millisecond {
			between++
		}
	}
	all, o.sent = len(o.sent), nil
	return between, all
}

func (o *observer) knows(name, meta string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.meta[name] == meta
}

// idleNodes starts a cluster, and waits until it has no more news.
func idleNodes(t *testing.T, n int) (nodes []*observer) {
	network := simnet.New(1)
	for i := range n {
		name := fmt.Sprintf("n%d@sim", i)
		o := &observer{Host: network.Host(name), meta: map[string]string{}, reports: map[string]bool{}}
		g, err := Start(t.Context(), Config{Cluster: "c", Secret: []byte("secret"), ID: ID{Name: name, Instance: 1},
			Network: o, Listen: net.JoinHostPort(o.IP().String(), "7946"), Handler: o,
			Logger: slog.New(slog.DiscardHandler),
			Timing: Timing{Probe: 240 * time.Millisecond, ProbeTimeout: 100 * time.Millisecond,
				Gossip: 100 * time.Millisecond, Stream: time.Second, SuspicionMult: 4, IdleProbe: align.Heartbeat}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.Stop)
		for _, other := range nodes {
			if err := g.Join(t.Context(), other.g.Addr()); err != nil {
				t.Fatal(err)
			}
		}
		o.g, nodes = g, append(nodes, o)
	}
	<-time.After(10 * time.Second)
	<-align.After(align.Heartbeat)
	<-time.After(align.Heartbeat / 6)
	for _, o := range nodes {
		o.unaligned()
	}
	return nodes
}

func sleepingLoops() int {
	synctest.Wait()
	stacks := make([]byte, 1<<20)
	return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "(*pacer).awaitNews(")
}

// This test fails if a new version of memberlist changes gossipLimit or the packet format.
func TestGossipSleepsWithoutNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := idleNodes(t, 4) // with fewer, memberlist sometimes skips a probe, and the next one is not aligned
		<-time.After(100 * align.Heartbeat)
		if n := sleepingLoops(); n != len(nodes) {
			t.Errorf("%d gossip loops sleep, want %d", n, len(nodes))
		}
		sum := 0
		for _, o := range nodes {
			between, all := o.unaligned()
			sum += all
			if between > 0 {
				t.Errorf("%s sent %d packets between aligned times", o.Name(), between)
			}
		}
		if want := 2 * 100 * len(nodes); sum != want {
			t.Errorf("%d packets were sent, want %d pings and acks", sum, want)
		}
	})
}

func TestNewsWakesGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := idleNodes(t, 4)
		go nodes[0].g.Tell(t.Context(), []byte("news"))
		<-time.After(align.Heartbeat * 4 / 6) // no probe is due meanwhile
		for _, o := range nodes {
			if between, _ := o.unaligned(); between == 0 || !o.knows("n0@sim", "news") {
				t.Errorf("%s has not received the news or not passed it on", o.Name())
			}
		}
		nodes[0].Kill()
		<-time.After(10 * time.Second)
		for _, o := range nodes[1:] {
			if !o.knows("n0@sim", "silent") {
				t.Errorf("%s has not detected the failure", o.Name())
			}
		}
	})
}

func TestReportsOfOthersTravelWithProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := idleNodes(t, 4)
		report := func(name string) []byte { return append([]byte{byte(len(name))}, name...) }
		nodes[0].g.d.NotifyMsg(report("other"))
		<-time.After(10 * align.Heartbeat)
		arrived := slices.ContainsFunc(nodes[1:], func(o *observer) bool { return o.Report(report("other")) == Old })
		if between, _ := nodes[0].unaligned(); between > 0 || !arrived {
			t.Errorf("the report did not arrive, or needed %d packets of its own", between)
		}
		for i := range 2 * maxWaitingReports {
			nodes[0].g.d.NotifyMsg(report(fmt.Sprint(i)))
		}
		<-time.After(10 * align.Heartbeat)
		if between, _ := nodes[0].unaligned(); between == 0 {
			t.Error("a backlog of reports did not wake the gossip loop")
		}
	})
}
