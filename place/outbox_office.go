// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { banyan.RegisterCast[itemPosted]("") }

// office is what the couriers of a node share.
type office struct {
	p *Placer
	// Fixed after Start.
	receivers map[string]*declaration
	jobs      map[string]*jobType // those that were given to Start
	polls     bool                // a process that is declared here has rows

	life   context.Context
	cancel context.CancelFunc
	kick   chan struct{}

	// Leaves: they are taken with the lock of a courier held.
	workMu  sync.Mutex
	work    sync.WaitGroup
	runners sync.Map // name to *jobRunner

	mu       sync.Mutex
	couriers map[store.Address]*courier
	waiting  map[store.Address]int64 // the oldest item that a shard has not picked up, as of the last poll
	postedTo map[store.Address]bool  // from outside, since the last poll
	lastTime int64

	delivered, ran, failures atomic.Uint64
	dead                     atomic.Int64
}

const (
	// officePoll is how often a node looks for posts whose notification was lost, and counts the dead letters.
	officePoll = 5 * time.Second
	// maxPostedAge is how long posts from outside may wait for a shard before further ones are refused.
	maxPostedAge = time.Minute
	maxDeadCount = 1000
)

func newOffice(p *Placer) *office {
	o := &office{p: p, receivers: map[string]*declaration{}, jobs: map[string]*jobType{}, kick: make(chan struct{}, 1),
		couriers: map[store.Address]*courier{}, postedTo: map[store.Address]bool{}}
	o.life, o.cancel = context.WithCancel(context.Background())
	return o
}

// takeJobs removes the jobs from the declarations that Start was given.
func (o *office) takeJobs(placed []Placed) []Placed {
	return slices.DeleteFunc(slices.Clone(placed), func(x Placed) bool {
		j, ok := x.(interface{ job() *jobType })
		if ok {
			o.jobs[j.job().d.name] = j.job()
		}
		return ok
	})
}

func (o *office) findReceivers() {
	for d := range o.p.slots {
		o.receivers[d.name] = d
	}
	for k := range o.p.kinds { // in place of the singleton that plans its shards
		o.receivers[k.d.name] = k.d
	}
	o.polls = slices.ContainsFunc(o.p.formats, func(f *format) bool { return f.d.inRows() })
}

// spawn runs f in a goroutine that close waits for, unless close has been called.
func (o *office) spawn(f func()) {
	o.workMu.Lock()
	defer o.workMu.Unlock()
	if o.life.Err() == nil {
		o.work.Go(f)
	}
}

func (o *office) close() {
	o.workMu.Lock()
	o.cancel()
	o.workMu.Unlock()
	o.work.Wait()
}

func (o *office) enter(at store.Address, c *courier) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.couriers[at] = c
	_, c.posted = o.waiting[at]
}

func (o *office) leave(at store.Address, c *courier) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.couriers[at] == c {
		delete(o.couriers, at)
	}
}

// nextTime orders the posts that this node sends from outside.
func (o *office) nextTime() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lastTime = max(o.lastTime+1, o.p.clock.Now().UnixMicro())
	return o.lastTime
}

func (o *office) stalled(at store.Address) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.postedTo[at] = true
	first, ok := o.waiting[at]
	return ok && -o.p.clock.Until(first) > maxPostedAge
}

// itemPosted tells a node that one of its shards has an item to pick up.
type itemPosted struct {
	Space string
	Slot  int
}

func (m itemPosted) Cast(s *remoteServer, _ *banyan.Self) error {
	s.p.office.notifyHere(store.Address(m))
	return nil
}

// notify tells the holder of a shard that it has an item to pick up. If that is lost, the next poll finds the item.
func (o *office) notify(to target, at store.Address) {
	doze.Of(o.p.node).RunFor(2 * officePoll) // one poll may find the item, and the next must find it gone
	ctx := banyan.NoConnect(banyan.NoWait(o.p.node.Context(context.Background())))
	if node, err := to.d.where(ctx, to.key); !o.notifyHere(at) && err == nil {
		_ = banyan.Cast(ctx, At(node).at, itemPosted(at))
	}
}

func (o *office) notifyHere(at store.Address) bool {
	o.mu.Lock()
	c := o.couriers[at]
	o.mu.Unlock()
	if c != nil {
		c.notify()
	}
	return c != nil
}

func (o *office) poke() {
	select {
	case o.kick <- struct{}{}:
	default:
	}
}

// run polls until the office is closed.
func (o *office) run() {
	select {
	case <-o.p.store.WhenUpgraded():
	case <-o.life.Done():
		return
	}
	for doze.Of(o.p.node).Await(o.life, officePoll, o.kick) {
		o.poll()
		sleep(o.life, scanRetry)
	}
}

func (o *office) poll() {
	ctx, cancel := context.WithTimeout(o.life, store.Timeout)
	defer cancel()
	o.mu.Lock()
	shards := slices.AppendSeq(slices.Collect(maps.Keys(o.couriers)), maps.Keys(o.postedTo))
	clear(o.postedTo)
	o.mu.Unlock()
	backlog, err := o.p.store.Backlog(ctx, shards, maxDeadCount)
	if err != nil {
		return
	}
	o.mu.Lock()
	o.waiting = backlog.Posted
	o.mu.Unlock()
	for at := range backlog.Posted {
		o.notifyHere(at)
	}
	o.dead.Store(int64(backlog.Dead))
}

// OutboxStats describes the posts and jobs of a node.
type OutboxStats struct {
	// Posts and Jobs are due in the shards that the node holds, and have not finished.
	Posts, Jobs int
	// Oldest is for how long the node has been trying the oldest of these posts.
	Oldest time.Duration
	// Since the node started: posts that it delivered, jobs that succeeded, and attempts at either that failed.
	Delivered, Ran, Failures uint64
	// DeadLetters is the number, as of a few seconds ago, in the shards that the node holds or has a replica of. In a
	// service of up to five nodes these are all. Counting stops at 1,000.
	DeadLetters int
}

// Outbox returns the statistics of this node.
func (p *Placer) Outbox() OutboxStats {
	o := p.office
	s := OutboxStats{Delivered: o.delivered.Load(), Ran: o.ran.Load(), Failures: o.failures.Load(), DeadLetters: int(o.dead.Load())}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.couriers {
		c.mu.Lock()
		s.Posts, s.Jobs = s.Posts+c.count-c.jobs, s.Jobs+c.jobs
		if first := c.posts.Front(); first != nil {
			s.Oldest = max(s.Oldest, time.Since(first.Value.(*parcel).since))
		}
		c.mu.Unlock()
	}
	return s
}
