// SPDX-License-Identifier: Apache-2.0

package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/lease"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/wallclock"
)

// A node's life on an external engine is a lease of the engine and a row in livesTable, both under one id.
//
//	admit   create the lease, then write the row as Up
//	renew   extend the lease by the server's clock. The node trusts it for less, counted from when it asked
//	revoke  any node deletes the leases that have expired. A deleted lease cannot be renewed
//	bury    any node marks the rows as Down that have no lease. That frees their names
//
// A node that could not renew in time has lost its names. It gives the lease up and is admitted again.

// serverLeases keeps this node's life, and follows the names and lives of all nodes.
type serverLeases struct {
	s *server
	// An outage of up to tolerated falls between two renewals that are at most held apart. The lease lasts for ttl, so
	// the server's clock may jump forward by the difference.
	every, held, ttl time.Duration

	ctx     context.Context
	cancel  context.CancelFunc
	work    sync.WaitGroup
	beat    chan struct{} // renew now; has room for one
	stale   chan struct{} // the names or lives may have changed; likewise
	news    chan struct{} // this node has changed them; likewise
	moved   chan struct{} // the life has been extended or replaced; likewise
	adopted chan struct{} // a witness has been adopted; likewise
	loading chan struct{} // has room for the one load that runs

	// These are used by keep only.
	warned  time.Time         // when revoke last logged
	renewed time.Time         // the server's time of the last renewal
	version uint64            // the highest that a renewal has returned
	shared  external.Timeline // see shareTimeline

	life   atomic.Pointer[heldLife] // nil: there is none
	lapses atomic.Pointer[func()]
	page   atomic.Pointer[map[uint64]liveness.Row]
	lost   atomic.Bool               // the server has lost commits: see historyLost
	lostAt atomic.Pointer[time.Time] // when that was last noticed

	mu      sync.Mutex
	leases  []external.Lease // as of the last renewal
	failure error            // of the last renewal
	address string
	changed changes // of leases
}

// heldLife is valid until a time on DB.clock. Once that has been observed to have passed, it is never extended.
type heldLife struct {
	id    uint64
	until atomic.Int64 // 0: it has lapsed
}

func (h *heldLife) valid(now time.Duration) bool {
	for {
		until := h.until.Load()
		if int64(now) < until {
			return true
		}
		if until == 0 || h.until.CompareAndSwap(until, 0) {
			return false
		}
	}
}

func (h *heldLife) extend(now, until time.Duration) bool {
	old := h.until.Load()
	return int64(now) < old && h.until.CompareAndSwap(old, int64(until))
}

func newServerLeases(s *server, tolerated time.Duration) *serverLeases {
	l := &serverLeases{s: s, every: min(tolerated/5, time.Second), beat: make(chan struct{}, 1), stale: make(chan struct{}, 1),
		news: make(chan struct{}, 1), moved: make(chan struct{}, 1), adopted: make(chan struct{}, 1), loading: make(chan struct{}, 1)}
	l.held = tolerated + l.every + reconnectEvery
	l.ttl = l.held + tolerated/10
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// reconnectEvery is the pause after a renewal has failed.
const reconnectEvery = 100 * time.Millisecond

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// start returns when the node has its first life.
func (l *serverLeases) start(ctx context.Context) error {
	wallclock.Of(l.s.rpc.node).SetServer(wallclock.Sample{})
	if err := l.awaitOwnLeases(ctx); err != nil {
		return err
	}
	l.work.Go(l.keep)
	l.work.Go(l.expire)
	l.work.Go(l.follow)
	l.work.Go(l.announce)
	l.work.Go(l.forgetSessions)
	l.work.Go(l.confirmAdopted)
	l.work.Go(l.awaitUpgrade)
	if _, _, err := l.Wait(ctx); err != nil {
		return errors.Join(err, l.trouble())
	}
	return l.s.retry(ctx, func(ctx context.Context) error { // no name may lead to a node of another copy
		return errors.Join(l.bury(ctx), l.load(ctx))
	})
}

// stop ends the life, and frees its names at once if the server answers.
func (l *serverLeases) stop() {
	l.cancel()
	l.work.Wait()
	if h := l.life.Swap(nil); h != nil {
		l.lapse()
		ctx, cancel := context.WithTimeout(context.Background(), 2*liveness.Farewell)
		defer cancel()
		if l.retire(ctx, h.id, liveness.Left, "it was closed") == nil { // otherwise the lease expires
			l.tellPeers()
		}
	}
}

// retiring marks the context of the only transaction that may commit between historyLost and the next life.
type retiring struct{}

func (l *serverLeases) retire(ctx context.Context, id uint64, state liveness.State, why string) error {
	ctx = context.WithValue(ctx, retiring{}, true)
	leases, err := l.s.engine.Leases(ctx)
	if err != nil {
		return err
	}
	own := l.own(id)
	if slices.ContainsFunc(leases, func(x external.Lease) bool { return x.ID == id && x.Node != own.Node }) {
		return nil // another node got the id after a rewind
	}
	if err := (book{l.s.db}).End(ctx, lease.Life{Node: id, Inc: id}, state, why); err != nil {
		return err
	}
	return l.s.engine.Revoke(ctx, id)
}

// keep admits the node and renews its lease, until stop.
func (l *serverLeases) keep() {
	var digest string
	var former uint64 // a life that has lapsed, and is not retired yet
	for answered := 0; ; {
		h, wait := l.life.Load(), l.every
		var err error
		if h == nil || !h.valid(l.s.db.clock()) {
			if h != nil {
				former = h.id
			}
			err = l.admit(&former)
			if err == nil {
				wait = 0
			}
		} else {
			var b external.Beat
			b, err = l.renew(h)
			if err == nil && b.Digest != digest {
				digest = b.Digest
				signal(l.stale)
			}
			// After an outage the other nodes get a moment to renew, too.
			answered++
			if err == nil && answered > 1 {
				wait = min(wait, l.revoke(b.Leases))
			}
		}
		l.mu.Lock()
		l.failure = err
		l.mu.Unlock()
		if err != nil {
			answered, wait = 0, reconnectEvery
		}
		select {
		case <-l.ctx.Done():
			return
		case <-l.beat:
		case <-time.After(wait):
		}
	}
}

func (l *serverLeases) own(id uint64) external.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	return external.Lease{ID: id, Node: string(l.s.rpc.node.Name()), Address: l.address, Left: l.ttl}
}

// keptLives is how many ended lives stay in the table, for DB.Lives and for nodes that have yet to read them.
const keptLives = 64

func (l *serverLeases) admit(former *uint64) error {
	d := l.s.db
	ctx, cancel := context.WithTimeout(l.ctx, l.held/2)
	defer cancel()
	if *former != 0 {
		l.lapse() // before anybody else can get its names
		if err := l.s.engine.RaiseVersions(ctx, max(l.version, *former)); err != nil {
			return err
		}
		if err := l.retire(ctx, *former, liveness.Down, "it could not renew its lease"); err != nil {
			return err
		}
		l.life.Store(nil)
		*former = 0
	}
	asked := d.clock()
	id, err := l.s.engine.NewLease(ctx, l.own(0))
	if err != nil {
		return err
	}
	lost := l.lost.Swap(false)
	if err := l.beginLife(ctx, id); err != nil {
		l.lost.CompareAndSwap(false, lost)
		*former = id
		return err
	}
	h := &heldLife{id: id}
	h.until.Store(int64(asked + l.held))
	l.life.Store(h)
	signal(l.moved)
	return nil
}

// beginLife records the life of a new lease, and raises the tokens.
func (l *serverLeases) beginLife(ctx context.Context, id uint64) error {
	b, err := l.s.engine.Renew(ctx, l.own(id), external.Seen{}, []uint32{livesTable.core.id})
	if err != nil || !b.Renewed {
		return cmp.Or(err, errors.New("the new lease has expired"))
	}
	offset := clockOffset(b.Now, b.Version)
	if l.renewed.After(b.Now) { // the clock of this server is behind that of the last one
		offset = clockOffset(l.renewed.Add(l.held), b.Version)
	}
	unused, err := l.unusedSteps(ctx)
	if err != nil {
		return err
	}
	if err := l.s.db.update(ctx, func(tx *Tx) error {
		if err := l.s.tellBuild(tx, id); err != nil {
			return err
		}
		if err := addTokenStep(tx, offset, unused); err != nil {
			return err
		}
		return livesTable.Put(tx, id, liveness.Row{Inc: id, Name: string(l.s.rpc.node.Name())})
	}); err != nil {
		return err
	}
	l.renewed, l.version = b.Now, max(l.version, b.Version)
	return l.load(ctx)
}

func (l *serverLeases) renew(h *heldLife) (external.Beat, error) {
	ctx, cancel := context.WithTimeout(l.ctx, max(2*l.every, time.Second))
	defer cancel()
	asked, sent := l.s.db.clock(), time.Now()
	seen := external.Seen{Renewal: l.renewed, Commit: l.s.sessions.witnessFor(&serverSession{})}
	b, err := l.s.engine.Renew(ctx, l.own(h.id), seen, []uint32{livesTable.core.id, namesTable.core.id, tokensTable.core.id})
	if err != nil {
		return b, err
	}
	if b.Rewound || b.Renewed && b.Version <= l.version {
		l.historyLost()
	} else if b.Renewed {
		l.renewed, l.version = b.Now, b.Version
	}
	if half := time.Since(sent) / 2; !b.Now.IsZero() {
		server := wallclock.Snapshot{At: sent.Add(half), Machine: b.Now, Time: b.Now}
		wallclock.Of(l.s.rpc.node).SetServer(wallclock.Sample{Snapshot: server, Error: half})
	}
	if !b.Renewed || l.lost.Load() || !h.extend(l.s.db.clock(), asked+l.held) {
		h.until.Store(0)
		signal(l.beat)
	}
	signal(l.moved)
	l.mu.Lock()
	differs := !slices.EqualFunc(l.leases, b.Leases, func(a, b external.Lease) bool { return a.ID == b.ID && a.Address == b.Address })
	l.leases = b.Leases
	l.mu.Unlock()
	if differs {
		l.changed.tell()
		signal(l.stale)
	}
	l.shareTimeline(b.Leases)
	return b, nil
}

// revoke deletes the leases that have expired, and returns the time until the next one does.
func (l *serverLeases) revoke(leases []external.Lease) (next time.Duration) {
	next = l.every
	for _, other := range leases {
		next = min(next, other.Left)
	}
	if next > 0 {
		return next + time.Millisecond
	}
	// A failover may have lost the last renewals of another node, which still relies on them.
	if lost := l.lostAt.Load(); lost != nil && time.Since(*lost) < l.ttl {
		return min(l.every, l.ttl-time.Since(*lost))
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.every)
	defer cancel()
	if err := l.s.engine.Revoke(ctx, 0); err != nil {
		if errors.Is(err, external.ErrRefused) && time.Since(l.warned) > time.Minute {
			l.warned = time.Now()
			logqueue.Of(l.s.rpc.node).Error("cannot revoke expired leases, so nothing fails over", "error", l.s.failure(err))
		}
		return l.every
	}
	return 10 * time.Millisecond // the next renewal shows what is gone
}

// expire drops the node's names when its lease runs out, also while keep is waiting for the server.
func (l *serverLeases) expire() {
	log := logqueue.Of(l.s.rpc.node)
	timer := time.NewTimer(l.every)
	defer timer.Stop()
	for lapsed := false; ; {
		select {
		case <-l.ctx.Done():
			return
		case <-l.moved:
		case <-timer.C:
		}
		h, now := l.life.Load(), l.s.db.clock()
		switch valid := h != nil && h.valid(now); {
		case valid:
			timer.Reset(time.Duration(h.until.Load()) - now)
			if lapsed {
				lapsed = false
				log.Info("lease renewed, resuming", "database", l.s.engine.Name())
			}
		case h != nil && !lapsed:
			lapsed = true
			l.lapse()
			if l.lapses.Load() != nil { // only names need the lease
				log.Warn("lease lost, stopping placed processes", "error", l.trouble())
			}
		}
	}
}

// historyLost ends the life, so that every process here restarts from what the server has.
func (l *serverLeases) historyLost() {
	if !l.lost.Swap(true) {
		l.lostAt.Store(new(time.Now()))
		logqueue.Of(l.s.rpc.node).Error("database has lost acknowledged commits, restarting placed processes", "database", l.s.engine.Name(),
			"cause", "a failover with asynchronous replication, or a restore")
	}
	l.s.sessions.clear() // after that, or a commit could find neither a witness nor the loss
	if h := l.life.Load(); h != nil {
		h.until.Store(0)
	}
	signal(l.moved)
	signal(l.beat)
}

// trouble returns why the node has no lease, or nil.
func (l *serverLeases) trouble() error {
	if l.Valid(l.Term()) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, named := errors.AsType[*unavailableError](l.failure); named {
		return l.failure
	}
	return l.s.failure(cmp.Or(l.failure, errors.New("the lease of this node was not renewed in time")))
}

func (l *serverLeases) known() []external.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leases
}

func (l *serverLeases) lapse() {
	if f := l.lapses.Load(); f != nil {
		(*f)()
	}
}

// OnLapse implements leaseHolder.
func (l *serverLeases) OnLapse(f func()) bool {
	if f == nil {
		return l.lapses.Swap(nil) != nil
	}
	return l.lapses.CompareAndSwap(nil, &f)
}

// Term implements leaseHolder. Each life has one term, which is its id.
func (l *serverLeases) Term() uint64 {
	if h := l.life.Load(); h != nil {
		return h.id
	}
	return 0
}

// Valid implements leaseHolder.
func (l *serverLeases) Valid(term uint64) bool {
	h := l.life.Load()
	return h != nil && h.id == term && h.valid(l.s.db.clock())
}

// Wait implements leaseHolder.
func (l *serverLeases) Wait(ctx context.Context) (lease.Life, uint64, error) {
	for {
		if id := l.Term(); l.Valid(id) {
			return lease.Life{Node: id, Inc: id}, id, nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-l.ctx.Done():
			return lease.Life{}, 0, liveness.ErrStopped
		case <-ctx.Done():
			return lease.Life{}, 0, fmt.Errorf("%w: %w", cmp.Or(l.trouble(), liveness.ErrNone), ctx.Err())
		}
	}
}

// Over implements leaseHolder.
func (l *serverLeases) Over(life lease.Life) bool {
	page := l.page.Load()
	if page == nil {
		return false
	}
	row, ok := (*page)[life.Node]
	return !ok || row.State != liveness.Up
}

// Announce implements cluster.Announcer.
func (l *serverLeases) Announce(_ context.Context, address string) error {
	l.mu.Lock()
	l.address = address
	l.mu.Unlock()
	signal(l.beat)
	return nil
}

// Discover implements cluster.Discovery.
func (l *serverLeases) Discover(ctx context.Context, found func([]string)) error {
	for {
		changed := l.changed.wait()
		var addresses []string
		for _, other := range l.known() {
			if other.Address != "" && other.Left > 0 {
				addresses = append(addresses, other.Address)
			}
		}
		if len(addresses) > 0 {
			found(addresses)
		}
		if changed.Wait(ctx) != nil {
			return nil
		}
	}
}
