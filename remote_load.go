// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"maps"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/transport"
)

// A router can ask a node for the current load of its servers. The reader of the connection answers, so the query
// waits neither in a mailbox nor for a scheduler worker.
//
// A query can also claim a server. The server then counts as loaded with one more message for as long as the call
// takes to arrive, so routers that ask at the same instant get different answers. A claim only raises the reported
// load to a minimum: the call is not counted twice when it arrives, and nothing has to be released.

const (
	maxLoadPIDs    = 64   // in one query
	maxLoadQueries = 4096 // unanswered, on one connection
	maxClaims      = 4096 // on one node
	// loadQueryTime bounds how long a query waits for its reply, and how long a claim lasts.
	loadQueryTime = time.Second
	// loadScan bounds the messages and deferred replies that a query inspects for one server. The rest count as load.
	loadScan = 128
)

// loadQuery asks for the load of servers. It claims the first for Hold microseconds if its load is at most Limit.
type loadQuery struct {
	ID    uint64
	PIDs  []PID
	Limit int
	Hold  int64
}

// loadReply has the load of each server before the claim, or -1 for one that does not exist.
type loadReply struct {
	ID    uint64
	Loads []int
}

// Cast is not called: greeted handles the message.
func (loadQuery) Cast(*kernel, *Self) error { return nil }

// Cast is not called: greeted handles the message.
func (loadReply) Cast(*kernel, *Self) error { return nil }

// AskLoad asks a node for the number of messages that each of its servers is handling or has yet to handle. It claims
// pids[0] for hold if that number is at most limit. It never connects or blocks. It returns false if node cannot be
// asked now.
//
// answer is called at most once, and must not block. If node is n, it is called before AskLoad returns.
func (internals) AskLoad(n *Node, node Atom, pids []PID, limit int, hold time.Duration, answer func(loads []int)) bool {
	query := &loadQuery{PIDs: pids, Limit: limit, Hold: hold.Microseconds()}
	if node == n.name {
		answer(query.run(n))
		return true
	}
	l := n.remotes.get(node)
	if l == nil || !l.banyan.Load() {
		return false
	}
	pending := &l.greeting.loads
	id, ok := pending.add(answer)
	if !ok {
		return false
	}
	query.ID = id
	if l.trySend(kernelSignal(l, query)) != nil {
		pending.take(id)
		return false
	}
	return true
}

// handleLoad handles a query or a reply from the peer. It reports false for any other message.
func (l *remoteNode) handleLoad(b *transport.Body) bool {
	switch m := b.Value.(type) {
	case *loadQuery:
		_ = l.trySend(kernelSignal(l, &loadReply{m.ID, m.run(l.n)})) // the router does not depend on the reply
	case *loadReply:
		if answer := l.greeting.loads.take(m.ID); answer != nil {
			answer(m.Loads)
		}
	default:
		return false
	}
	return true
}

// loadQueries are the unanswered queries to one peer.
type loadQueries struct {
	mu   sync.Mutex
	last uint64
	byID map[uint64]pendingLoad
}

type pendingLoad struct {
	answer func(loads []int)
	expiry *time.Timer
}

func (q *loadQueries) add(answer func(loads []int)) (id uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.byID) >= maxLoadQueries {
		return 0, false
	}
	if q.byID == nil {
		q.byID = map[uint64]pendingLoad{}
	}
	q.last++
	id = q.last
	q.byID[id] = pendingLoad{answer, time.AfterFunc(loadQueryTime, func() { q.take(id) })}
	return id, true
}

// take removes a query. It returns nil if that has expired.
func (q *loadQueries) take(id uint64) (answer func(loads []int)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pending, ok := q.byID[id]
	if ok {
		pending.expiry.Stop()
		delete(q.byID, id)
	}
	return pending.answer
}

// loadClaims are the claims on the servers of one node.
type loadClaims struct {
	mu      sync.Mutex
	byPID   map[PID]loadClaim
	sweepAt int64
}

type loadClaim struct {
	load  int   // the server reports at least this
	until int64 // on the node's clock
}

// run answers the query on n.
func (q *loadQuery) run(n *Node) []int {
	claims := nodelocal.Shared[loadClaims](n)
	claims.mu.Lock()
	defer claims.mu.Unlock()
	now := n.sched.Exact()
	if now >= claims.sweepAt {
		maps.DeleteFunc(claims.byPID, func(_ PID, c loadClaim) bool { return c.until <= now })
		claims.sweepAt = now + int64(loadQueryTime/10)
	}
	loads := make([]int, min(len(q.PIDs), maxLoadPIDs))
	for i := range loads {
		loads[i] = n.procs.get(q.PIDs[i]).currentLoad()
		if c := claims.byPID[q.PIDs[i]]; c.until > now && loads[i] >= 0 {
			loads[i] = max(loads[i], c.load)
		}
	}
	if len(loads) > 0 && loads[0] >= 0 && loads[0] <= q.Limit && len(claims.byPID) < maxClaims {
		if claims.byPID == nil {
			claims.byPID = map[PID]loadClaim{}
		}
		hold := time.Duration(min(max(q.Hold, 0), loadQueryTime.Microseconds())) * time.Microsecond
		claims.byPID[q.PIDs[0]] = loadClaim{loads[0] + 1, max(now+int64(hold), claims.byPID[q.PIDs[0]].until)}
	}
	return loads
}

// currentLoad counts the running handler, the queued messages and the deferred replies. It is -1 if p is nil or dead.
// Any goroutine may call it.
func (p *Self) currentLoad() int {
	if p == nil {
		return -1
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead.Load() {
		return -1
	}
	load := p.queueLen()
	if p.plain != nil {
		return load
	}
	if p.firstState == firstBusy {
		load++
	}
	if p.inner != nil {
		load += p.leftInBatch() - int(p.batch.Load())
	}
	if p.ext == nil {
		return load
	}
	if len(p.ext.tickets) > loadScan {
		return load + len(p.ext.tickets)
	}
	for c, gen := range p.ext.tickets {
		if !c.ended(gen) {
			load++
		}
	}
	return load
}

// leftInBatch counts the messages of a server's batch from the current one on. Only the runner may read the position,
// so it is inferred from the calls: a handled cast counts until a later call begins. With mu held.
func (p *Self) leftInBatch() int {
	rest := p.inner.env[p.inner.freed:]
	scanned := min(len(rest), loadScan)
	left := 0
	for i := range scanned {
		e := &rest[i]
		if e.rec == nil {
			continue
		}
		if e.rec.kind != kindCall || e.ptr == nil {
			left++
			continue
		}
		c := (*call)(e.ptr)
		switch state := c.state.Load(); {
		case uint32(state>>callGen) != e.gen: // answered, and in use again
		case c == p.cur.Load():
			left = 1
		case state&callClaimed != 0:
			left = 0
		case state&callOpen != 0:
			left++
		}
	}
	return left + len(rest) - scanned
}
