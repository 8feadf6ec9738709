// SPDX-License-Identifier: Apache-2.0

package pubsub

// A subscriber must learn of the messages that it has missed while two nodes were not connected. Both sides take part:
//
//   - The publishing node knows what was missed. While a broker is away, it records the topics that it publishes to,
//     and reports them as lost when that broker returns, before any later message.
//   - If it has never met the other broker, its history shows what was missed: see history.go.
//   - A broker that does not return reports nothing, and it may have published to any topic just before. So if one is
//     killed, replaced, or away for reconnectWait, the subscribing node reports all its topics as lost.
//
// A broker that stops gracefully flushes its queues, and reports what is left in them, so its exit is no loss.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	reconnectWait = 30 * time.Second

	maxAbsent       = 1024 // brokers; the one that has been away longest is forgotten
	maxMissedTopics = 4096 // beyond this many, all topics are reported as lost
)

// absences records what other brokers may have missed. broker.mu guards it.
type absences struct {
	clock  uint64                // advances when a broker leaves
	since  map[banyan.PID]uint64 // the clock at which each absent broker has left
	missed map[key]uint64        // the clock at the last message of each topic; empty while no broker is away
	all    uint64                // a broker that has left by this clock has missed topics that are not in missed

	unsent map[banyan.PID]map[key]time.Time // for each broker in since, the peer.unsent that it has left with
}

// leave records that the broker of p is away, with what it has not acknowledged.
func (a *absences) leave(p *peer) {
	if p.pid.IsZero() { // it has not introduced itself, so an earlier absence continues
		return
	}
	if a.since == nil {
		a.since, a.missed = map[banyan.PID]uint64{}, map[key]uint64{}
		a.unsent = map[banyan.PID]map[key]time.Time{}
	}
	if len(a.since) == maxAbsent {
		oldest := slices.Min(slices.Collect(maps.Values(a.since)))
		a.forget(func(pid banyan.PID) bool { return a.since[pid] == oldest })
	}
	a.clock++
	a.since[p.pid] = a.clock
	if p.sending != nil {
		p.markBatchLost(*p.sending)
	}
	p.discardQueue()
	a.unsent[p.pid] = p.unsent
	for k := range p.lost {
		a.published(k)
	}
	if p.lostAll {
		a.all = a.clock
	}
}

// published records a message for the brokers that are away.
func (a *absences) published(k key) {
	if len(a.since) == 0 {
		return
	}
	a.missed[k] = a.clock
	if len(a.missed) > maxMissedTopics {
		clear(a.missed)
		a.all = a.clock
	}
}

// back queues the report for the broker of p, which has just introduced itself.
func (a *absences) back(p *peer) {
	if since, wasAway := a.since[p.pid]; wasAway {
		p.before = history{older: a.unsent[p.pid]} // it has received the other messages, or is told here
		p.lostAll = p.lostAll || a.all >= since
		for k, last := range a.missed {
			if last >= since {
				p.markLost(k)
			}
		}
	}
	a.forget(func(pid banyan.PID) bool { return pid.Node == p.node })
}

// forget ends the absence of brokers that have returned or exited.
func (a *absences) forget(match func(banyan.PID) bool) {
	for pid := range a.since {
		if match(pid) {
			delete(a.since, pid)
			delete(a.unsent, pid)
		}
	}
	if len(a.since) == 0 {
		clear(a.missed)
	}
}

// overdue is the timer message for a broker that was disconnected reconnectWait ago.
type overdue struct{ Broker banyan.PID }

// brokerDown handles the end of the monitor of another broker. On the broker's turn, with mu held.
func (b *broker) brokerDown(self *banyan.Self, m banyan.Down) {
	if errors.Is(m.Reason, banyan.ErrNoConnection) {
		self.SendAfter(reconnectWait, overdue{m.PID})
		return
	}
	exited := func(pid banyan.PID) bool { return pid == m.PID }
	if p := b.peers[m.PID.Node]; p != nil && exited(p.pid) {
		b.replacePeer(self, p.node)
	}
	b.absences.forget(exited)
	graceful := !banyan.Abnormal(m.Reason) || errors.Is(m.Reason, banyan.ErrNodeStopped)
	b.removePublishers(exited, !graceful)
}

// removePublishers forgets brokers that will report nothing more. If lost is set and there is one, all topics get a
// gap. With mu held.
func (b *broker) removePublishers(match func(banyan.PID) bool, lost bool) {
	before := len(b.publishers)
	maps.DeleteFunc(b.publishers, func(pid banyan.PID, _ bool) bool { return match(pid) })
	if lost && len(b.publishers) < before {
		b.markGaps(nil, true)
	}
}

func init() { banyan.RegisterCast[undelivered]("%banyan_pubsub_undelivered") }

// undelivered is the last message of a stopping broker to one that has not acknowledged all its messages in time.
type undelivered struct {
	Topics []key
	All    bool // Topics would be too long
}

// reportUndelivered does not wait. If a report is lost, so is the connection, and its receiver finds this broker away.
func (b *broker) reportUndelivered(ctx context.Context) {
	reports := map[banyan.Atom]undelivered{}
	b.mu.Lock()
	for node, p := range b.peers {
		if p.sending != nil {
			p.markBatchLost(*p.sending)
		}
		p.discardQueue()
		if !p.pid.IsZero() && (len(p.lost) > 0 || p.lostAll) {
			reports[node] = undelivered{slices.Collect(maps.Keys(p.lost)), p.lostAll}
		}
	}
	b.mu.Unlock()
	ctx = banyan.NoWait(banyan.NoConnect(b.node.Context(ctx)))
	for node, report := range reports {
		_ = banyan.Cast(ctx, banyan.At[*broker](brokerName, node), report)
	}
}

// Cast gives the topics a gap.
func (m undelivered) Cast(b *broker, _ *banyan.Self) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.markGaps(m.Topics, m.All)
	return nil
}

// markGaps tells the subscribers of some topics, or of all, that they have missed messages. With mu held.
func (b *broker) markGaps(topics []key, all bool) {
	if all {
		topics = slices.Collect(maps.Keys(b.topics))
	}
	for _, k := range topics {
		if t := b.topics[k]; t != nil {
			t.append(payload{})
		}
	}
}
