// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"time"
)

// lastRead is even while the reader is at work on what it has read, and odd while it waits for more: what it does
// not read is not the peer's silence.
const waitsForMore = 1

// silence is for how long the peer has said nothing, and 0 while the reader is at work. now is the link's time.
func (l *link) silence(now int64) int64 {
	read := l.lastRead.Load()
	if read&waitsForMore == 0 {
		l.atWork.Store(now)
		return 0
	}
	return max(now-max(read&^waitsForMore, l.atWork.Load()), 0)
}

// stuck is for how long the reader has been at work on what it has read last.
func (l *link) stuck(now int64) int64 {
	if read := l.lastRead.Load(); read&waitsForMore == 0 {
		return now - read
	}
	return 0
}

// A link can be dead without a word to either end: a firewall has forgotten its connection, and lets the packets
// vanish. New connections pass. So when a friend that has promised to show life says nothing, it is called anew,
// and if it answers there while the old link stays silent, the new connection takes the place of the old one.
const (
	// missedBeats is after how many beats a link is doubted, leastDoubt the least time; the node with the greater name
	// waits half as long again, so that not both call at once.
	missedBeats, leastDoubt = 4, time.Second
	// leastChance is the least time that the old link has to say something once the peer has answered elsewhere.
	leastChance = 300 * time.Millisecond
	// renewTime bounds such a call beside that: a cut in the network lets it hang, and others may want to call
	// meanwhile.
	renewTime = 2 * time.Second
)

// errHeard ends a call that was to renew a link: that works.
var errHeard = errors.New("dist: the link works after all")

// doubtful is in how long the link is to be doubted, if nothing comes; false: never. late says that we have not
// looked for a while, so that what came may not be read yet. The beater only.
func (l *link) doubtful(late bool) (in time.Duration, ever bool) {
	beat := time.Duration(l.promised.Load())
	if beat <= 0 || l.via != "" {
		return 0, false
	}
	limit := max(missedBeats*beat, leastDoubt)
	if l.t.name > l.peer {
		limit += limit / 2
	}
	now := l.now()
	in = max(limit-time.Duration(l.silence(now)), time.Duration(l.doubtAt-now))
	if late {
		in = max(in, beat/2)
	}
	if in <= 0 {
		l.doubtAt = now + int64(limit)
	}
	return in, true
}

// doubt calls the peer of a silent link anew, unless somebody does already.
func (t *Transport) doubt(old *link) {
	a := &attempt{done: make(chan struct{}), renews: old}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[old.peer]
	if t.closed || n == nil || n.link != old || n.attempt != nil || t.mayDial(old.peer) != nil {
		return
	}
	n.attempt = a
	t.wg.Go(func() { t.call(old.peer, a, renewTime+old.chance()) })
}

// chance is how long the link has to say something once the peer has answered elsewhere.
func (l *link) chance() time.Duration {
	return max(time.Duration(l.promised.Load())*4/3, leastChance)
}

// isDead reports whether nothing comes over a link although the peer, which has just answered elsewhere, had time
// to say something.
func (l *link) isDead(ctx context.Context) bool {
	timer := time.NewTimer(l.chance())
	defer timer.Stop()
	read := l.lastRead.Load()
	select {
	case <-timer.C:
	case <-l.end:
		return true
	case <-ctx.Done():
		return false
	}
	return read&waitsForMore != 0 && l.lastRead.Load() == read
}
