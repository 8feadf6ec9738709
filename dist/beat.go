// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// LinkInfo is how a link is at one moment.
type LinkInfo struct {
	// Node is the peer, Creation its incarnation.
	Node     banyan.Atom
	Creation uint32
	// Silent is for how long nothing has come from the peer.
	Silent time.Duration
	// Beat is how often the peer has promised to show life; 0: it has not, as Erlang nodes.
	Beat time.Duration
	// Banyan: the peer has greeted this node as a Banyan node. False in the first moments of a link too.
	Banyan bool
	// Via is the node that the link goes through; empty: it goes to the peer itself. See PeerVia.
	Via banyan.Atom
	// Began is when the link came up. BytesIn and BytesOut are all that has passed since.
	Began             time.Time
	BytesIn, BytesOut uint64
	// Queued is how many bytes wait to be written.
	Queued int
}

const (
	// beatLinks is with how many links beats become slower, to half, so that an idle node sends about as many in a
	// cluster of any size.
	beatLinks = 4
	// maxBeat bounds what a peer may promise.
	maxBeat = time.Minute
	// beatSlack is by what part of a beat a tick may come early.
	beatSlack = 5
	// beatLag is by what part of the configured interval the beater runs after other aligned work, whose messages then
	// serve as heartbeats.
	beatLag = 128
)

// Beat makes this node show life on each link to another Banyan node: when it has sent nothing for that long it sends a tick. The peers are
// told, so that they can see in Links when it fails to. Erlang nodes get no more ticks than before. A node with more than 4 links
// takes twice as long, with more than 9 four times, and so on. Zero ends it; before Open it is an error.
//
// It costs a packet of 4 bytes and its acknowledgement per link and beat, where nothing else is sent. The ticks of an
// idle node are sent together, at multiples of the interval on the wall clock.
func (t *Transport) Beat(every time.Duration) error {
	t.mu.Lock()
	if !t.open || t.closed {
		t.mu.Unlock()
		return errStopped
	}
	every = min(max(every, 0), maxBeat)
	t.beat.Store(int64(every))
	if every > 0 && !t.beats {
		t.beats = true
		t.wg.Go(t.beater)
	}
	t.mu.Unlock()
	t.wakeBeater()
	return nil
}

// beating is how often this node shows life, with as many links as it has; 0: it does not.
func (t *Transport) beating() time.Duration {
	every := time.Duration(t.beat.Load())
	for n := t.stats.links.Load(); n > beatLinks; n /= 2 {
		every *= 2
	}
	return min(every, maxBeat)
}

// linksLocked adds the live links to a list. Call with mu held.
func (t *Transport) linksLocked(links []*link) []*link {
	for _, n := range t.nodes {
		if n.link != nil && n.link.alive() {
			links = append(links, n.link)
		}
	}
	return links
}

// beater shows life on all links, in one goroutine: a timer for each would cost more than the ticks. It runs
// once per configured interval, on the aligned timer. It alone announces, so that the last word is the newest.
func (t *Transport) beater() {
	timer := t.doze.NewTimer(0)
	defer timer.Stop()
	var links []*link
	looked := t.doze.Now()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.beatWake:
		case <-timer.C:
		}
		every := t.beating()
		late := t.doze.Since(looked) > 2*max(every, leastChance)
		looked = t.doze.Now()
		step, aligned := time.Duration(t.beat.Load()), maxBeat
		if step > 0 {
			aligned = align.From(looked.Add(-step/beatLag), step)
		}
		next := maxBeat
		t.mu.Lock()
		links = t.linksLocked(links[:0])
		t.mu.Unlock()
		for _, l := range links {
			if l.friend.Load() {
				l.announceBeats(every)
				beating := every > 0 && step > 0
				if answers := beating && int64(step) <= l.answerAfter(); l.beaterAnswers.Swap(answers) && !answers {
					l.wakeClock()
				}
				if beating {
					next = min(next, l.beat(every, step, aligned))
				}
				switch in, ever := l.doubtful(late); {
				case !ever:
				case in > 0:
					next = min(next, in)
				default:
					t.doubt(l)
					next = min(next, leastChance)
				}
			}
		}
		clear(links) // those that end shall not be kept here
		timer.Reset(next)
	}
}

// beat sends a tick if one is due before the beater's next aligned run, and returns when to call it again. every is the
// promised interval, and step that of the aligned runs.
func (l *link) beat(every, step, aligned time.Duration) time.Duration {
	last, now, jitter := l.lastWrite.Load(), l.now(), 2*step/beatLag
	if l.beaterAnswers.Load() && l.dataSeen.Swap(false) && last < l.lastRead.Load()&^waitsForMore {
		l.dataSeen.Store(true)
		every = min(every, time.Duration(l.answerAfter()))
	}
	switch due := time.Duration(last + int64(every) - now); {
	case due >= aligned-jitter:
	case every == step && due > every/beatSlack && last > l.beatAt+int64(jitter):
		return due // the last write was a message, and another may follow in time
	default:
		l.beatAt = now
		if l.beaterAnswers.Load() {
			l.dataSeen.Store(false) // or two nodes whose ticks cross would answer each other for ever
		}
		l.showLife(last)
	}
	return aligned
}

// wakeBeater has the links looked at now.
func (t *Transport) wakeBeater() {
	select {
	case t.beatWake <- struct{}{}:
	default:
	}
}

// announceBeats tells a friend how often we show life, when that has changed. The beater only.
func (l *link) announceBeats(every time.Duration) {
	if l.announced != every {
		l.announced = every
		l.tell(friendBeats, every.Milliseconds())
	}
}

// showLife sends a tick, as tick does; whoever calls it has nothing else to do, so he writes himself.
func (l *link) showLife(last int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.quietSince(last) {
		return
	}
	l.q.small = append(l.q.small, 0, 0, 0, 0)
	if l.direct != nil && l.asleep {
		l.writeNow()
	} else {
		l.kick()
	}
}

// queued is how many bytes wait to be written.
func (l *link) queued() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.q.rest) + len(l.q.small) + l.q.bulk
}

// Links tells how each link is, sorted by node. Who has heard that a link is up finds it here, until it ends.
func (t *Transport) Links() []LinkInfo {
	t.mu.Lock()
	links := t.linksLocked(nil)
	if l := t.announced; l != nil && l.alive() {
		links = append(links, l)
	}
	t.mu.Unlock()
	list := make([]LinkInfo, len(links))
	for i, l := range links {
		list[i] = LinkInfo{Node: l.peer, Creation: l.creation, Silent: time.Duration(l.silence(l.now())), Beat: time.Duration(l.promised.Load()),
			Banyan: l.friend.Load(), Via: l.via, Began: l.born, BytesIn: l.bytesIn.Load(), BytesOut: l.bytesOut.Load(), Queued: l.queued()}
	}
	coldsort.Sort(list, func(a, b LinkInfo) int { return strings.Compare(string(a.Node), string(b.Node)) })
	return list
}
