// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protocol"
)

// Link describes a node's connection to another node.
type Link struct {
	To  banyan.Atom
	Via banyan.Atom // the node that relays the connection, if any
	// RoundTrip is the round-trip time of a message. It is negative if the peer did not respond.
	RoundTrip         time.Duration
	Began             time.Time
	Silent            time.Duration // time since anything was received
	BytesIn, BytesOut int64
	Queued            int // bytes waiting to be written
	// RecentIn and RecentOut are the bytes received and sent during the last interval, whose length is Recent. All
	// three are 0 if unknown.
	RecentIn, RecentOut int64
	Recent              time.Duration
}

// In returns the recent receive rate in bytes per second, or a negative number if it is unknown.
func (l Link) In() float64 { return l.rate(l.RecentIn) }

// Out returns the recent send rate in bytes per second, or a negative number if it is unknown.
func (l Link) Out() float64 { return l.rate(l.RecentOut) }

func (l Link) rate(bytes int64) float64 {
	if l.Recent <= 0 {
		return -1
	}
	return float64(bytes) / l.Recent.Seconds()
}

// traffic remembers what links had carried at earlier questions, so that the next one can say how much they carry now.
type traffic struct {
	mu           sync.Mutex
	base, latest carried // latest becomes the base when it is old enough
}

// carried is what links had carried at one time.
type carried struct {
	at    time.Time
	links map[banyan.Atom]dist.LinkInfo
}

// linksOf reads a node's links. Its transport may be one that has none to tell of.
func linksOf(n *banyan.Node) []dist.LinkInfo {
	if t, ok := n.Transport().(interface{ Links() []dist.LinkInfo }); ok {
		return t.Links()
	}
	return nil
}

// note remembers the links as they are now, if that was long ago.
func (t *traffic) note(n *banyan.Node, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.latest.at) < minBase {
		return
	}
	t.base = t.latest
	t.latest = carried{now, map[banyan.Atom]dist.LinkInfo{}}
	for _, l := range linksOf(n) {
		t.latest.links[l.Node] = l
	}
}

// minRecent is the least time that bytes a second are told of.
const minRecent = 100 * time.Millisecond

// recent adds what a link has carried since an earlier question.
func (t *traffic) recent(l *Link, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range []carried{t.base, t.latest} {
		old, ok := c.links[l.To]
		if took := now.Sub(c.at); ok && old.Began.Equal(l.Began) && took >= minRecent && took < 2*maxBase {
			l.RecentIn, l.RecentOut, l.Recent = l.BytesIn-int64(old.BytesIn), l.BytesOut-int64(old.BytesOut), took
			return
		}
	}
}

// MaxLinks is the maximum number of connections that a node reports.
const MaxLinks = 100

// links reads the links and asks each peer for the round trip.
func (t *traffic) links(ctx context.Context, n *banyan.Node) []Link {
	var list []Link
	now := time.Now()
	for _, l := range linksOf(n) {
		if len(list) < MaxLinks && !protocol.IsGuest(l.Node) {
			x := Link{To: l.Node, Via: l.Via, RoundTrip: -1, Began: l.Began, Silent: l.Silent, BytesIn: int64(l.BytesIn), BytesOut: int64(l.BytesOut), Queued: l.Queued}
			t.recent(&x, now)
			list = append(list, x)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout/2)
	defer cancel()
	var wg sync.WaitGroup
	for i := range list {
		wg.Go(func() {
			began := time.Now()
			at := banyan.At[banyan.Foreign]("net_kernel", list[i].To)
			if _, err := banyan.Call(ctx, at, banyan.Ask[any]{Term: etf.Tuple{etf.Atom("is_auth"), n.Name()}}); err == nil {
				list[i].RoundTrip = time.Since(began)
			}
		})
	}
	wg.Wait()
	return list
}
