// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Host makes the attempts at the items of an Outbox. Except for Deliver, its methods may be called with the lock of
// the Outbox held, so they must not block or call a method that takes it.
type Host interface {
	// Deliver makes one attempt at a post. No post below floor is ever sent again. It returns how long to wait for
	// the next attempt, or 0 if it has called Remove or Replace.
	Deliver(t *Tries, p *Parcel, floor store.Seq) time.Duration
	// Offer hands over a job that may start. Recall takes it back, and reports whether it was still waiting.
	Offer(p *Parcel)
	Recall(p *Parcel) bool
	// Revoke says that a running job has been canceled or replaced.
	Revoke(job string, run Run)
	// RecallAll takes back the waiting jobs of a queue, which are in the given lanes.
	RecallAll(from store.Queue, lanes iter.Seq[string])
	// Concurrency returns how many jobs of a type a node runs at a time.
	Concurrency(job string) int
	// Tenant returns the tenant of a job, or "".
	Tenant(job store.Item) string
	// Waiters returns those of the node.
	Waiters() *Waiters
}

// Config describes the shard of an Outbox.
type Config struct {
	Life    context.Context // of the node
	Spawn   func(func())    // starts a goroutine, unless Life is done
	Clock   *wallclock.Clock
	Failing *Failing
	Limits  placehook.Limits
	Memory  *budget.Pool

	Shard     *store.Shard
	Token     uint64
	Name      string // of the kind or the process
	Keyed     bool   // it is a kind
	Unlimited bool   // there is no limit for each sender
	// Irrevocable reports whether an item stays current although it has lost its name. It may be nil.
	Irrevocable func(*store.Item) bool
}

// Outbox is the state of the items of one shard, for one tenure.
type Outbox struct {
	cfg      Config
	host     Host
	firstSeq store.Seq
	ctx      context.Context // until the tenure ends
	cancel   context.CancelFunc
	running  context.Context // until the phase is no longer phaseRunning
	pause    context.CancelFunc
	kick     chan struct{}
	stacks   *budget.Account // of the workers
	waiters  *budget.Account // of the attempts that wait for postponed posts
	used     atomic.Bool     // queues is not empty

	mu       sync.Mutex
	loaded   bool
	early    []*Parcel             // staged before loaded
	left     map[store.Key]*Parcel // by earlier holders, until loaded
	largest  int                   // of the items that it has seen
	phase    phase
	last     uint64    // the counter of the last number
	posts    list.List // of *parcel, in the order of their numbers
	routes   map[routeID]*postRoute
	runnable []*postRoute
	workers  int // goroutines that deliver
	busy     int // attempts and commits under way
	settled  pace.News

	routesChanged pace.News             // for waitUntil
	postponed     map[routeID][]*Parcel // the urgent posts that have left a route, in order

	inMemory volume // posts
	// What counts toward maxPerSender: in memory, and in the backlog. The latter has only senders with many items.
	bySender, spilled map[string]int
	jobsOf            map[string]int // in memory, by sender; with its posts to itself, which may report a job

	queues    map[store.Queue]*queueState
	uncounted store.Key // the rows of earlier holders in the backlog have been counted up to here; zero: all
	names     map[store.Key]*nameState
	runs      map[*Parcel]Run

	doubts    []*Parcel
	due       int64 // no delayed item is due earlier; 0: there is none
	promoting bool  // due has only the items that were added since promote began
	promoted  int   // by the last read of the delayed items
	posted    bool  // other nodes may have written items

	doubtedNames []store.Key // whose write has failed while items had them

	hastened  []hastenedJob
	inherited inheritedScan
}

type phase uint8

const (
	phaseRunning    phase = iota
	phasePaused           // the tenure is about to end: nothing more starts
	phaseHandedOver       // the results of running jobs are for the next holder
)

// Parcel is an item in memory. Only its one attempt changes Queued, through Update or Note.
type Parcel struct {
	store.Queued
	size    int
	loaded  bool // from the backlog
	charged int  // to the budget
	// bodyOnDisk says that Data is nil between attempts: see ReadBody.
	bodyOnDisk bool
	// Inherited says that its next attempt is noted in its row first: a node may have died of the last.
	Inherited bool
	state     parcelState
	handoff   handoffState
	Since     time.Time
	// Uncertain is when the last attempt at a post ended that may have taken effect; zero if there is none.
	Uncertain time.Time
	inPosts   *list.Element // nil for a job
}

type parcelState uint8

const (
	parcelStaged parcelState = iota // or in doubt
	parcelReady
	parcelGone
)

// handoffState is that of the copy which the sender of a cast gives to its receiver: see casts.go.
type handoffState uint8

const (
	noHandoff      handoffState = iota
	handoffPending              // no attempt may begin
	handoffSent
)

// An outbox is full at any of these. Only the first applies to jobs.
const (
	maxPerSender  = 10_000
	maxOutbox     = 100_000
	maxOutboxSize = 64 << 20
)

// Page is the number of items that one scan reads.
const Page = 256

// New returns an Outbox that can stage items. They are handed to the host only after Load.
func New(cfg Config, host Host) *Outbox {
	cfg.Limits.PerSender = cmp.Or(cfg.Limits.PerSender, maxPerSender)
	cfg.Limits.Lane = cmp.Or(cfg.Limits.Lane, defaultLane)
	c := &Outbox{cfg: cfg, host: host, kick: make(chan struct{}, 1), last: uint64(cfg.Clock.Now().UnixNano()),
		routes: map[routeID]*postRoute{}, bySender: map[string]int{}, spilled: map[string]int{}, jobsOf: map[string]int{},
		queues: map[store.Queue]*queueState{}, names: map[store.Key]*nameState{}, runs: map[*Parcel]Run{}}
	c.left = map[store.Key]*Parcel{}
	c.postponed = map[routeID][]*Parcel{}
	c.stacks = cfg.Memory.Open("deliveries")
	c.waiters = cfg.Memory.Open("postponed posts")
	c.firstSeq = store.NewSeq(cfg.Token, c.last)
	c.ctx, c.cancel = context.WithCancel(cfg.Life)
	c.running, c.pause = context.WithCancel(c.ctx)
	return c
}

// Context is canceled by Stop.
func (c *Outbox) Context() context.Context { return c.ctx }

// Running is canceled by Finish or Stop.
func (c *Outbox) Running() context.Context { return c.running }

// FirstSeq is below all numbers that c assigns.
func (c *Outbox) FirstSeq() store.Seq { return c.firstSeq }

func (c *Outbox) poke() { pace.Poke(c.kick) }

// Admits returns the reason if a sender may not add an item to the given number that its turn has. A turn that
// handles a post has twice the limits, because it is what drains an outbox. So does an urgent post.
func (c *Outbox) Admits(item store.Item, inTurn int, handlesPost bool) error {
	factor := 1
	if handlesPost || item.To != "" && item.Urgent {
		factor = 2
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n, q := c.bySender[item.From]+c.spilled[item.From]+inTurn, c.queues[item.Queue()]; {
	case item.To == "" && q != nil && q.stored >= maxBacklog:
		return fmt.Errorf("%d jobs of this type are waiting in its shard; try again later", q.stored)
	case n >= factor*c.cfg.Limits.PerSender && c.limitsSender(item):
		return fmt.Errorf("%d of its posts and jobs are waiting; try again later, and check their receivers", n)
	case item.To != "" && !c.inMemory.below(bound{count: factor * maxOutbox, size: factor * maxOutboxSize}):
		return fmt.Errorf("%d posts of its shard are waiting, with %d MiB; try again later, and check their receivers",
			c.inMemory.count, c.inMemory.size>>20)
	case item.To != "" && c.inMemory.count+inTurn >= factor*minPosts && !c.admitsPost(item, factor > 1):
		return errors.New("waiting posts have used up the node's memory for queued work; try again later, and check " +
			"their receivers")
	}
	return nil
}

// limitsSender reports whether an item counts toward maxPerSender.
func (c *Outbox) limitsSender(i store.Item) bool { return i.Tenant == "" && !c.cfg.Unlimited }

// countSpilled counts a job that enters the backlog, or with sign -1 leaves it. With mu held.
func (c *Outbox) countSpilled(i store.Item, sign int) {
	const many = 4096
	n, known := c.spilled[i.From]
	switch {
	case i.To != "" || !c.limitsSender(i):
	case n+sign <= 0:
		delete(c.spilled, i.From)
	case known || c.bySender[i.From] > 0 && len(c.spilled) < many:
		c.spilled[i.From] = n + sign
	}
}

// Stage gives items their rows, and returns the parcels of those that are ready. Call Committed afterwards.
func (c *Outbox) Stage(items []store.Queued, ofTurn bool) (parcels []*Parcel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(c.last, uint64(c.cfg.Clock.Now().UnixNano())) // a receiver takes the counter for the age of a post
	for i, q := range items {
		c.largest = max(c.largest, q.Size())
		if q.IsName() {
			c.useName(q.Row, nil, 1)
		}
		if q.Direct {
			continue
		}
		c.last++
		q.Stream = "" // it gets a number of this one
		seq, queue := store.NewSeq(c.cfg.Token, c.last), c.queue(q.Queue())
		switch {
		case q.Due != 0 && q.Named != "": // see rename
			items[i] = q.Delayed(q.ID)
		case q.Due != 0:
			items[i] = q.Delayed(string(seq))
		case !q.Waits() && !(ofTurn && q.To != "") && !queue.takesDirectly(q.Lane()):
			items[i], queue.waits = q.InBacklog(seq), true
			c.countSpilled(q.Item, 1)
		default:
			items[i] = q.Ready(seq)
			p := c.newParcel(items[i], q.Waits())
			parcels = append(parcels, p)
			if c.loaded {
				c.enqueue(p)
			} else {
				c.early = append(c.early, p)
			}
		}
	}
	return parcels
}

// newParcel returns a parcel that counts toward the limits. With mu held.
func (c *Outbox) newParcel(q store.Queued, loaded bool) *Parcel {
	p := &Parcel{Queued: q, size: q.Size(), loaded: loaded, Since: time.Now()}
	c.queue(p.Queue()).charge(p)
	c.count(p, 1)
	return p
}

// count adds a parcel to the totals, or with sign -1 removes it. With mu held.
func (c *Outbox) count(p *Parcel, sign int) {
	if q := c.queue(p.Queue()); q.count(p, sign) {
		c.poke()
	}
	if p.Named != "" {
		c.useName(c.NameRow(p.Item), p, sign)
	}
	if p.To != "" {
		c.inMemory.add(sign, p.size)
	}
	if p.To == "" || p.From == p.To+":"+p.Key {
		c.jobsOf[p.From] += sign
		if c.jobsOf[p.From] == 0 {
			delete(c.jobsOf, p.From)
		}
	}
	if !c.limitsSender(p.Item) {
		return
	}
	c.bySender[p.From] += sign
	if c.bySender[p.From] == 0 {
		delete(c.bySender, p.From)
	}
}

// enqueue puts a parcel behind those with lower numbers. With mu held.
func (c *Outbox) enqueue(p *Parcel) {
	if p.To != "" && p.state != parcelGone {
		p.inPosts = c.posts.PushBack(p)
		c.route(p).parcels = append(c.route(p).parcels, p)
	}
	if p.state == parcelReady {
		c.release(p)
	}
}

// release lets a parcel that is ready go. With mu held.
func (c *Outbox) release(p *Parcel) {
	switch {
	case !c.loaded || c.phase != phaseRunning:
	case p.To == "" && p.Run == "" && c.isVoid(p):
		c.cfg.Spawn(func() { c.Remove(p) })
	case p.To == "":
		c.host.Offer(p)
	default:
		c.schedule(c.route(p))
	}
}

// forget removes a parcel whose row is gone, or never was there. With mu held.
func (c *Outbox) forget(p *Parcel) {
	c.queue(p.Queue()).account(p.loaded).Add(-p.charged)
	c.count(p, -1)
	if wasStaged := p.state == parcelStaged; p.inPosts != nil {
		c.posts.Remove(p.inPosts)
		p.state = parcelGone
		if wasStaged {
			c.schedule(c.route(p))
		}
	}
	p.state = parcelGone
}

// Committed receives the outcome of the commit of items and their parcels. It does not block.
func (c *Outbox) Committed(items []store.Queued, parcels []*Parcel, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed(items, parcels, err)
}

// committed is Committed with mu held.
func (c *Outbox) committed(items []store.Queued, parcels []*Parcel, err error) {
	for _, q := range items {
		switch at := q.Row.At; {
		case q.IsName():
			n := c.useName(q.Row, nil, -1)
			n.changes, n.known, n.holder = n.changes+1, err == nil, q.Item
			c.dropVoid(n)
			if err != nil && len(n.parcels) > 0 {
				c.doubtedNames = append(c.doubtedNames, q.Row)
			}
			if err == nil {
				c.host.Waiters().forgetName(c, q.Row, q.ID)
			}
		case q.Direct:
		case q.Waits():
			if err != nil {
				c.countSpilled(q.Item, -1)
			}
			if queue := c.queue(q.Queue()); queue.spilled(q, err == nil) {
				queue.want(q.Lane())
				c.poke()
			}
		case store.Earlier(c.due, at) != c.due:
			c.due = at
			c.poke()
		}
	}
	if err != nil {
		c.doubts = append(c.doubts, parcels...)
		c.poke()
		return
	}
	for _, p := range parcels {
		p.state = parcelReady
		c.release(p)
	}
}

// Notify says that another node has written an item.
func (c *Outbox) Notify() {
	c.mu.Lock()
	c.posted = true
	c.mu.Unlock()
	c.poke()
}

// Serve moves items that are due into memory, until Stop. Load must have succeeded.
func (c *Outbox) Serve(clock *doze.Clock) {
	timer := clock.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.kick:
		case <-timer.C:
		}
		err := errors.Join(c.resolveDoubts(), c.resolveNames(), c.pickUp(), c.promote(), c.hasten(), c.refill(),
			c.countBacklog(), c.awaitInherited())
		c.mu.Lock()
		due, starved := c.due, c.isStarved()
		c.mu.Unlock()
		poll := pace.MaxSleep
		if starved {
			poll = memoryPoll
		}
		switch {
		case err != nil:
			timer.ResetDeadline(pace.ScanRetry, pace.MaxSleep)
		case due != 0:
			timer.ResetDeadline(max(c.cfg.Clock.Until(due), pace.MinScanPause), poll)
		case starved:
			timer.Reset(poll)
		}
	}
}

// resolveDoubts finds out which items of failed commits have a row.
func (c *Outbox) resolveDoubts() error {
	for {
		c.mu.Lock()
		doubts := c.doubts
		c.mu.Unlock()
		if len(doubts) == 0 {
			return nil
		}
		p := doubts[0]
		stored, err := c.cfg.Shard.Has(c.ctx, p.Row)
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.doubts = c.doubts[1:]
		if stored {
			p.state = parcelReady
			c.release(p)
		} else {
			c.forget(p)
		}
		c.mu.Unlock()
	}
}

// pickUp moves the items that other nodes have written into the outbox.
func (c *Outbox) pickUp() error {
	c.mu.Lock()
	wanted := c.posted && c.queue(store.Queue{}).stored < maxBacklog
	c.posted = c.posted && !wanted
	c.mu.Unlock()
	if !wanted {
		return nil
	}
	page, release, err := c.readPage(store.FirstPosted, Page)
	defer release()
	if err == nil {
		err = c.take(page)
	}
	if err != nil {
		c.mu.Lock()
		c.posted = true
		c.mu.Unlock()
	} else if len(page) > 0 {
		c.Notify() // there may be more
	}
	return err
}

// promote makes a page of the delayed items that are due ready.
func (c *Outbox) promote() error {
	c.mu.Lock()
	from := c.due
	wanted := from != 0 && from <= c.cfg.Clock.Now().UnixMicro()
	if wanted {
		c.due = 0
		c.promoting = true
	}
	c.mu.Unlock()
	if !wanted {
		return nil
	}
	limit := max(c.promoted*2, Page/16) // most rows of a full page would not be due
	limit = min(limit, Page)
	page, release, err := c.readPage(store.DelayedFrom(from), limit)
	defer release()
	var next int64
	for i, q := range page {
		next = q.Row.At
		if next > c.cfg.Clock.Now().UnixMicro() {
			page = page[:i]
			break
		}
	}
	if err == nil {
		err = c.take(page)
	}
	if err != nil {
		next = from
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = store.Earlier(c.due, next)
	c.promoting = false
	c.promoted = len(page)
	if len(page) == limit && err == nil {
		c.poke()
	}
	return err
}

// take moves items from their rows to the outbox.
func (c *Outbox) take(items []store.Queued) error {
	if len(items) == 0 {
		return nil
	}
	from := make([]store.Key, len(items))
	now := c.cfg.Clock.Now().UnixMicro()
	for i := range items {
		from[i] = items[i].Row
		if items[i].Due <= now {
			items[i].Due = 0
		}
		if items[i].To == "" && items[i].FirstDue == 0 { // the wait for this poll must not use up a new deadline
			items[i].FirstDue = max(items[i].Due, now)
		}
	}
	c.findTenants(items)
	parcels, result := c.Stage(items, false), make(chan error, 1)
	c.cfg.Shard.Move(from, items, func(err error) {
		c.Committed(items, parcels, err)
		result <- err
	})
	return <-result
}

// Finish pauses, and waits until what has been done is recorded, so that the next holder does not repeat it. It does
// not wait for running jobs: it notes where they run.
func (c *Outbox) Finish(ctx context.Context) {
	c.mu.Lock()
	c.phase = max(c.phase, phasePaused)
	c.mu.Unlock()
	c.pause()
	c.routesChanged.Tell()
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	for {
		settled := c.settled.Wait()
		c.mu.Lock()
		if c.busy == 0 || c.ctx.Err() != nil || ctx.Err() != nil {
			break
		}
		c.mu.Unlock()
		_ = settled.Wait(ctx) // checked above
	}
	var notes []store.Queued
	for p, run := range c.runs {
		if q := p.Queued; q.Run != run.ID {
			q.Run, q.RunOn = run.ID, string(run.Node)
			notes = append(notes, q)
		}
	}
	if c.ctx.Err() == nil {
		c.phase = phaseHandedOver
	}
	c.mu.Unlock()
	for len(notes) > 0 && c.ctx.Err() == nil {
		n := 0
		for size := 0; n < len(notes) && size < 1<<20; n++ {
			size += notes[n].Size()
		}
		if c.Write(notes[:n]...) != nil { // the next holder runs them again
			return
		}
		notes = notes[n:]
	}
}

// Stop ends the outbox with its tenure. Unless Finish has handed them over, it cancels the jobs on this node.
func (c *Outbox) Stop() {
	c.cancel()
	c.host.Waiters().forgetOutbox(c)
	c.settled.Tell()
	c.routesChanged.Tell()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, run := range c.runs {
		if run.Local != nil && c.phase != phaseHandedOver {
			run.Local.Interrupt()
		}
	}
	c.stacks.Close()
	c.waiters.Close()
	for id, q := range c.queues {
		q.directMemory.Close()
		q.loadedMemory.Close()
		if id.Job != "" && len(q.lanes) > 0 {
			c.host.RecallAll(id, maps.Keys(q.lanes))
		}
	}
}
