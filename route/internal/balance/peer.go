// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"maps"
	"time"
)

const (
	// firstTimeout is how long to wait for a node whose round trip is not known yet.
	firstTimeout = 5 * time.Millisecond
	// schedulingDelay allows for the time that goroutines take to wake up.
	schedulingDelay = time.Millisecond
	// handoverDelay is how long a handler can occupy the reader of a connection before another goroutine takes over.
	handoverDelay = 2 * time.Millisecond
	// remeasureAfter is how often a node that is distant or overdue is asked. No call waits for these answers.
	remeasureAfter = time.Second
)

// peer is what surveys have learned about a node.
type peer struct {
	node     string
	gen      uint64        // the last Set that had a target on it
	rtt      time.Duration // valid if measured
	measured bool
	askAgain time.Duration // see remeasureAfter
	owes     bool          // a question was sent after the latest answer
	owedFrom time.Duration // valid if owes
}

func (g *Group[K]) peerOf(t *Target[K]) *peer {
	p := g.peers[t.Node]
	if p == nil {
		if g.peers == nil {
			g.peers = map[string]*peer{}
		}
		p = &peer{node: t.Node}
		g.peers[t.Node] = p
	}
	return p
}

// prunePeers forgets the nodes that have no targets.
func (g *Group[K]) prunePeers() {
	if len(g.peers) == 0 {
		return
	}
	for _, t := range g.all {
		if p := g.peers[t.Node]; p != nil {
			p.gen = g.gen
		}
	}
	maps.DeleteFunc(g.peers, func(_ string, p *peer) bool { return p.gen != g.gen })
}

func (p *peer) asked(now time.Duration) {
	p.askAgain = now + remeasureAfter
	if !p.owes {
		p.owes, p.owedFrom = true, now
	}
}

// answered updates the round trip. It rises slowly and falls fast, so that a pause does not make a node look distant.
func (p *peer) answered(took time.Duration) {
	if !p.measured || took < p.rtt/2 {
		p.rtt = took
	}
	p.rtt += (min(took, 2*p.rtt+schedulingDelay/10) - p.rtt) / 4
	p.measured, p.owes = true, false
}

// timeout is how long a survey waits for the node, if a call typically takes that long.
func (p *peer) timeout(typical time.Duration) time.Duration {
	if !p.measured {
		return min(firstTimeout, typical/4)
	}
	return min(4*p.rtt+schedulingDelay+handoverDelay, typical/4)
}

// hold is how long a call may take to follow its claim.
func (p *peer) hold(typical time.Duration) time.Duration {
	if !p.measured {
		return p.timeout(typical) / 2
	}
	return min(2*p.rtt+schedulingDelay, typical/4)
}

func (p *peer) overdue(now, typical time.Duration) bool {
	return p.owes && now-p.owedFrom >= p.timeout(typical)
}

func (p *peer) distant(typical time.Duration) bool { return roundTrips*p.rtt > typical }
