// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() {
	banyan.RegisterCall[wakeEntity]("banyan_place_wake")
	banyan.RegisterCall[wakeForProcess]("") // it may get fields
}

// shard is the process that activates the entities of a part of the keys. It never waits for one of them, and it has
// no periodic work. Every event updates one entity's record and then calls advance.
type shard struct {
	p      *Placer
	kind   *entityKind
	local  *localKind
	tenure *tenure
	self   *banyan.Self
	part   store.Part

	entities   map[string]*entity
	live       int  // entities that have an activation
	collecting bool // casts that an earlier holder left are being fetched; nothing starts before them
	leaving    *departure
	wakeups    *wakeups
	watched    *watchedKeys
	activator  *activator
	checks     checkQueue

	standIns     int // that have not stopped
	idleStandIns []*standIn
}

// entity is what a shard remembers of a key. A sleeping key has none, unless casts or a backoff wait for it.
type entity struct {
	key string
	// a is nil while the key sleeps. ready says that its constructor has returned.
	a          *activation
	ready      bool
	woken      bool      // a wake-up is due, and no activation has read the record since
	refresh    bool      // when woken, it runs its constructor even if nothing is due
	checkIndex int32     // 0 unless a check is due at checkAt
	began      time.Time // of a

	waiting []waiter
	agenda  *agenda // nil while it is awake and nothing else waits: see todo

	used time.Time // when a caller last asked for it
	// checkAt is the time of the next check: for idleness if it is awake, else for forgetting it. See checkQueue.
	checkAt time.Duration
}

// agenda is what an entity needs between two activations, and while it starts.
type agenda struct {
	queuedAt  time.Time // since when it has waited for the budget of starts, or zero
	deletions []deletion
	left      []turn.Leftover // casts that follow those of the activation
	unblock   func()          // frees the slot of the wake-up that started the activation
	retries   map[string]reminderRetry

	err      error // of the last start
	failures int   // of starts, in a row
	failedAt time.Time
	charged  int // see charge; 0 while it has an activation
	crashes  int // since left was last empty
}

// todo returns e.agenda, which it allocates if necessary.
func (e *entity) todo() *agenda {
	if e.agenda == nil {
		e.agenda = &agenda{}
	}
	return e.agenda
}

// done reports whether an entity that has started no longer needs its agenda.
func (g *agenda) done() bool {
	return g.queuedAt.IsZero() && len(g.deletions)+len(g.left)+len(g.retries)+g.crashes == 0 && g.unblock == nil
}

// waiter is a caller that needs the entity's process.
type waiter struct {
	reply    pidReply
	deadline time.Time  // zero if it has none
	from     banyan.PID // zero unless a process waits in the call
	wakeForProcess
}

// pidReply is a banyan.Later or a visit.
type pidReply interface {
	Reply(banyan.PID) error
	Fail(error) error
}

const (
	maxWaiting = 10_000 // callers of one key

	// After a failed start, callers get its error for a time that doubles.
	firstStartRetry = 200 * time.Millisecond
	lastStartRetry  = 5 * time.Second
	// Reminders and leftover casts retry a start with the same backoff, up to this.
	lastUnattendedRetry = time.Minute

	// Leftover casts are dropped after so many failed starts, or crashes, in a row.
	maxFailedStarts = 10
	maxCrashes      = 100

	slowStart   = 4 * time.Second       // after which casts of placed processes do not wait for the start
	minAwake    = time.Second           // after a caller was given the PID
	redeliverIn = 50 * time.Millisecond // a cast that found the mailbox full
)

// wakeEntity asks for the process of a key.
type wakeEntity struct{ Key string }

// wakeForProcess is wakeEntity from a placed process, which a leaving shard may have to serve: see shard_leave.go.
type wakeForProcess struct {
	Key string
	// Urgent says that the caller is stopping, and cannot before it has been served.
	Urgent bool
	// Cast says that the mailbox of a stopping process will do.
	Cast bool
	// Blocked says that the caller wants to call, and handles nothing else meanwhile.
	Blocked bool
	// Visit says that this is the first call of the caller's node to the key: see entity_first.go.
	Visit bool
	// Query is the type of a visit's message if a stand-in may answer it. The caller must then use the PID only once.
	Query string
}

func (wakeEntity) Idempotent() bool     { return true }
func (wakeForProcess) Idempotent() bool { return true }

func (m wakeEntity) Call(s *shard, self *banyan.Self) (banyan.PID, error) {
	return wakeForProcess{Key: m.Key}.Call(s, self)
}

func (m wakeForProcess) Call(s *shard, self *banyan.Self) (banyan.PID, error) {
	deadline, _ := self.Deadline()
	return s.wake(m, self.Caller(), deadline, func() pidReply { return banyan.Defer[banyan.PID](self) })
}

// wake returns the process of a key, or calls later and answers when there is one.
func (s *shard) wake(m wakeForProcess, from banyan.PID, deadline time.Time, later func() pidReply) (banyan.PID, error) {
	e, err := s.requested(m.Key)
	if err != nil {
		return banyan.PID{}, err
	}
	if e.a != nil && !m.Visit {
		e.a.visiting.Store(false)
	}
	e.used = time.Now()
	if e.a == nil && e.used.Before(e.retryAt(lastStartRetry)) {
		return banyan.PID{}, e.todo().err
	}
	starting := e.a != nil && !e.ready && e.a.standIn == nil
	if m.Cast && starting && e.used.Sub(e.began) > slowStart { // the sender's later output waits behind it
		return banyan.PID{}, fmt.Errorf("it has been starting for %v", e.used.Sub(e.began).Round(time.Second))
	}
	if pid, ok := s.serves(e, m); ok && len(e.waiting) == 0 { // it must not overtake callers that wait
		return pid, nil
	}
	if w := (waiter{later(), deadline, from, m}); !s.lendStandIn(e, w) {
		e.waiting = append(e.waiting, w)
		e.noteWaiter(startWaiter{from, deadline})
		s.advance(e)
	}
	return banyan.PID{}, nil
}

func newShard(self *banyan.Self, k *entityKind) (*shard, error) {
	t := activationOf(self).tenure
	p := t.p
	// The entities of a shard that was killed may still be saving.
	if err := t.await(self, 1); err != nil {
		return nil, err
	}
	child := p.trees[k.shards].child(t.name[len(k.d.name)+1:])
	s := &shard{p: p, kind: k, local: p.kinds[k], tenure: t, self: self, part: child.part, entities: map[string]*entity{}}
	s.wakeups, s.watched = newWakeups(s), &watchedKeys{}
	s.activator = &activator{tenure: t, d: k.d, format: s.local.format, kind: s.local, watched: s.watched, wakeups: s.wakeups}
	s.activator.onStopped = func(a *activation) { s.do(func() { s.stopped(s.entities[a.key]) }) }
	s.startChecks()
	s.local.watched.Store(s.part, s.watched)
	s.local.running.Store(s.part, s)
	s.local.figures.shards.Add(1)
	self.Go(func(ctx context.Context) error {
		s.wakeups.run(ctx)
		s.local.figures.shards.Add(-1)
		s.local.watched.CompareAndDelete(s.part, s.watched) // a restarted shard may have stored its own by now
		s.local.running.CompareAndDelete(s.part, s)
		s.watched.close()
		s.checks.timer.Stop()
		return nil
	})
	if s.local.space != nil && len(k.d.stores) == 0 {
		self.Go(s.wakeups.indexExpiry)
	}
	if len(s.local.indexes) > 0 {
		self.Go(s.wakeups.backfill)
	}
	if sources := child.sources(); len(sources) > 0 {
		if sources[len(sources)-1] != p.node.Name() {
			s.local.figures.moves.Add(1)
		}
		s.collecting = true
		self.Go(func(context.Context) error {
			left := p.collect(t, sources, k.leftover, func(ctx context.Context, casts []leftNote) { p.sendNotes(ctx, k, casts) })
			s.do(func() { s.collected(left) })
			return nil
		})
	}
	return s, nil
}

// do runs f as a turn of the shard. It may be called from any goroutine.
func (s *shard) do(f func()) { hooks.Do(s.self, f) }

func (s *shard) collected(left map[string][]turn.Leftover) {
	s.collecting = false
	for key, list := range left {
		e := s.entity(key)
		e.todo().left = append(list, e.todo().left...) // those of the earlier holder are older
	}
	for _, e := range s.entities {
		s.advance(e)
	}
	s.leaveIfEmpty()
}

func (s *shard) entity(key string) *entity {
	e := s.entities[key]
	if e == nil {
		e = &entity{key: key}
		s.entities[key] = e
	}
	return e
}

// requested returns the entity that a caller asks for.
func (s *shard) requested(key string) (*entity, error) {
	if n := store.ShardOf(key, s.part.Of); n != s.part.Number {
		return nil, fmt.Errorf("place: %s belongs to shard %d, not %d: use the same place.Shards on all nodes", s.kind.entityName(key), n, s.part.Number)
	}
	e := s.entity(key)
	queued := len(e.waiting)
	if e.agenda != nil {
		queued += len(e.agenda.deletions)
	}
	if queued >= maxWaiting {
		return nil, banyan.ErrMailboxFull
	}
	return e, nil
}

// retryAt returns when a start may be tried again.
func (e *entity) retryAt(limit time.Duration) time.Time {
	if e.agenda == nil || e.agenda.failures == 0 {
		return time.Time{}
	}
	return e.todo().failedAt.Add(backoff.Nth(e.todo().failures-1, firstStartRetry, limit))
}

// serves returns the process that a caller may send to now.
func (s *shard) serves(e *entity, m wakeForProcess) (banyan.PID, bool) {
	if !e.ready {
		return banyan.PID{}, false
	}
	phase, pid := e.a.status()
	switch {
	case m.Cast:
		return pid, phase < flushing
	case s.leaving != nil:
		return pid, m.Urgent && e.a.admit(1)
	}
	return pid, phase == running
}

// advance does what is next for an entity.
func (s *shard) advance(e *entity) {
	switch {
	case s.collecting:
	case e.a == nil && e.agenda == nil && len(e.waiting) == 0 && !e.woken && s.leaving == nil: // as after a stand-in
		s.forget(e)
	case e.a != nil:
		s.serve(e)
	case s.leaving != nil:
		s.admit(e)
	case len(e.todo().deletions) > 0:
		s.start(e, e.todo().deletions[0].purpose)
	case len(e.waiting) > 0:
		s.startForCallers(e)
	default:
		s.rest(e)
	}
}

// serve passes on what waits for an entity that has an activation.
func (s *shard) serve(e *entity) {
	if !e.ready {
		s.recallStandIn(e)
		return
	}
	for len(e.todo().left) > 0 {
		if err := hooks.Deliver(e.a.self, e.todo().left[0]); err != nil {
			if !errors.Is(err, banyan.ErrNoProcess) {
				s.checkIn(e, redeliverIn)
			}
			break
		}
		e.todo().left = e.todo().left[1:]
	}
	e.answerDefaults(nil) // its start has committed them
	// A deletion runs in an activation of its own, which cannot start before this one has stopped.
	if len(e.todo().deletions) > 0 && s.leaving == nil {
		e.a.forgetReplies()
		e.a.stop(time.Time{})
	}
	e.waiting = slices.DeleteFunc(e.waiting, func(w waiter) bool {
		pid, ok := s.serves(e, w.wakeForProcess)
		if ok {
			_ = w.reply.Reply(pid) // the caller may have given up
		}
		return ok
	})
	if len(e.waiting) == 0 {
		e.waiting = nil
	}
	if e.agenda.done() {
		e.agenda = nil
	}
}

// rest handles a sleeping entity that no caller waits for: it starts it for casts or a wake-up that are due, schedules
// those that are not, and forgets the entity when nothing is left.
func (s *shard) rest(e *entity) {
	now, retryAt := time.Now(), e.retryAt(lastUnattendedRetry)
	castAt, casts := firstLeftover(e.todo().left)
	s.charge(e, len(e.todo().retries)+min(e.todo().failures, 1))
	switch {
	case now.Before(retryAt) && e.woken && !casts && len(e.todo().retries) == 0 && s.wakeups.leaveOnDisk(1):
		s.forget(e)
	case now.Before(retryAt) && (casts || e.woken):
		s.wakeups.add(e.key, storedTime(s.p.clock.At(retryAt)))
	case casts && !castAt.After(now):
		s.start(e, forMessage)
	case e.woken && s.tenure.store != nil:
		s.start(e, forReminder)
	case casts:
		s.wakeups.add(e.key, storedTime(s.p.clock.At(castAt)))
	case e.todo().failures > 0 && now.Before(e.todo().failedAt.Add(2*lastStartRetry)):
		s.checkIn(e, 2*lastStartRetry) // forgetting it now would reset its backoff
	case len(e.todo().retries) == 0:
		s.forget(e)
	}
}

func (s *shard) forget(e *entity) {
	s.checkIn(e, 0)
	s.charge(e, 0)
	delete(s.entities, e.key)
}

// start activates an entity on a goroutine: the store and the constructor may take their time.
func (s *shard) start(e *entity, why purpose) {
	if why == forDelete && s.kind.d.saving == unsaved {
		e.todo().left = nil
	}
	var left []turn.Leftover
	if why == forMessage || why == forReminder || why == forDelete {
		left, e.todo().left = e.todo().left, nil
	}
	a := s.activator.activate(s.kind.entityName(e.key), left)
	a.key, a.purpose, a.admitted = e.key, why, s.leaving != nil
	a.start.refresh, e.refresh = e.refresh, false
	if e.todo().retries != nil {
		a.backoffs = &reminderBackoffs{a: a, retries: e.todo().retries}
	}
	a.visiting.Store(len(e.waiting) > 0 && len(left) == 0 && !slices.ContainsFunc(e.waiting, func(w waiter) bool { return !w.Visit }))
	var replacement replacer
	if why >= forDelete {
		replacement, a.start.request = e.todo().deletions[0].replacement, e.todo().deletions[0].stamp
	}
	e.a = a
	e.ready = false
	e.began = time.Now()
	e.noteWaiters()
	e.todo().retries = nil
	s.charge(e, 0)
	s.live++
	s.checkIn(e, 0)
	s.self.Go(func(ctx context.Context) error {
		err := a.start.load(ctx)
		if err == nil && why == forReplace {
			err = replacement.apply(ctx, a)
		}
		if err == nil && (why == forDelete || why == forReplace || why == forReminder && !a.reminderDue() && !(a.start.refresh && a.record.Exists)) {
			err = banyan.ErrNormal // nothing needs a process, so the constructor does not run
		}
		if err == nil && why == forDefaults && !s.local.lacksDefaults(*a.record) {
			err = banyan.ErrNormal
		}
		if err == nil {
			_, err = s.kind.d.spawn(s.p.node, a.spawnOptions(s.local.uniqueName(e.key), s.p.entityCrashes)...)
		}
		if err != nil {
			a.Exit(err)
		} else if !why.onlyConstructs() {
			s.do(func() { s.started(e, a) })
		}
		return nil
	})
}

func (s *shard) started(e *entity, a *activation) {
	if e.a != a { // it has stopped already
		return
	}
	e.ready, e.todo().err, e.todo().failures = true, nil, 0
	e.freeSlot()
	if a.admitted {
		s.serveAdmitted(e)
		return
	}
	e.used = time.Now()
	s.checkAwake(e)
	s.advance(e)
}

func (e *entity) freeSlot() {
	if e.todo().unblock != nil {
		e.todo().unblock()
		e.todo().unblock = nil
	}
}

// stopped takes over what an activation leaves.
func (s *shard) stopped(e *entity) {
	a := e.a
	e.a, e.ready, e.todo().left = nil, false, append(a.left, e.todo().left...)
	s.live--
	e.freeSlot()
	s.checkIn(e, 0)
	retries := a.backoffs.all()
	if a.entry != nil {
		var at int64
		var indexed bool
		at, indexed, retries = a.wakeTime()
		e.woken = false
		if len(retries) > 0 && a.mayWaitOnDisk() && s.wakeups.leaveOnDisk(a.entry.Wake()) {
			retries = nil
			at = 0
		}
		s.wakeups.set(e.key, at, indexed)
	}
	e.todo().retries = retries
	if a.purpose < forDelete && a.reason != errStartAborted {
		s.local.errors.note(e.key, a)
	}
	switch {
	case a.reason == errStartAborted || !s.tenure.valid():
	case a.purpose == forDefaults:
		s.defaultsStopped(e, a)
	case a.purpose >= forDelete:
		s.deleted(e, a)
		s.indexDefaults(a)
	case !a.started && (a.reason != banyan.ErrNormal || !a.pid.IsZero()):
		s.failedToStart(e, a.reason)
	case !a.started:
		e.todo().err, e.todo().failures = nil, 0
	case banyan.Abnormal(a.reason) && len(e.todo().left) > 0:
		e.todo().crashes++
		if e.todo().crashes > maxCrashes {
			s.dropCasts(e, a.reason)
		}
	default:
		e.todo().crashes = 0
	}
	if s.tenure.valid() { // else the shard is about to be killed
		s.advance(e)
		s.leaveIfEmpty()
	}
}

// charge sets how many backoffs of a key count against the budget.
func (s *shard) charge(e *entity, backoffs int) {
	if g := e.agenda; g != nil && g.charged != backoffs {
		s.wakeups.memory.Add((backoffs - g.charged) * backoffSize)
		g.charged = backoffs
	}
}

// deleted answers the request that an activation has carried out.
func (s *shard) deleted(e *entity, a *activation) {
	reply := e.todo().deletions[0].reply
	e.todo().deletions = e.todo().deletions[1:]
	switch {
	case a.failed != nil:
		_ = reply.Fail(a.failed) // the caller may have given up
	case a.purpose != forPrune && a.reason != banyan.ErrNormal, a.purpose == forPrune && a.entry == nil:
		_ = reply.Fail(a.reason)
	default: // a key whose constructor fails is not pruned
		e.todo().err, e.todo().failures = nil, 0
		_ = reply.Reply(a.erased)
	}
}

func (s *shard) failedToStart(e *entity, err error) {
	s.local.figures.failed.Add(1)
	logqueue.Of(s.p.node).Error("entity failed to start", "name", s.kind.entityName(e.key), "error", err)
	e.todo().err, e.todo().failedAt = err, time.Now()
	e.todo().failures++
	if e.todo().failures >= maxFailedStarts && len(e.todo().left) > 0 {
		s.dropCasts(e, err)
	}
	for _, w := range e.waiting {
		_ = w.reply.Fail(err) // the caller may have given up
	}
	e.waiting = nil
}

func (s *shard) dropCasts(e *entity, cause error) {
	logqueue.Of(s.p.node).Error("casts dropped: their entity keeps failing", "name", s.kind.entityName(e.key), "messages", len(e.todo().left), "error", cause)
	e.todo().left, e.todo().crashes = nil, 0
}

func (s *shard) check(e *entity) {
	if s.entities[e.key] != e {
		return
	}
	if e.ready {
		s.checkAwake(e)
	}
	s.advance(e)
}

// checkAwake stops an entity that is idle or has expired, or else sets its timer for when that may be.
func (s *shard) checkAwake(e *entity) {
	d, now := s.kind.d, time.Now()
	if d.expire <= 0 && d.idle <= 0 {
		return
	}
	wait := time.Duration(math.MaxInt64)
	if d.expire > 0 {
		wait = d.expire
		if d.saving == onMove { // only a stop shows whether it has changed
			wait = e.began.Add(d.expire).Sub(now)
		}
		if at := e.a.expires(); at != 0 {
			wait = min(wait, s.p.clock.UntilExpired(at, d.expire))
		}
	}
	if d.idle > 0 {
		since := now
		if i, ok := s.p.node.Info(e.a.pid); ok && atRest(i) {
			since = later(i.Active, e.used)
		}
		// However short Idle is, a caller that was just given the PID needs time to send to it.
		wait = min(wait, later(since.Add(d.idle), e.used.Add(minAwake)).Sub(now))
	}
	if wait > 0 {
		s.checkIn(e, wait)
	} else {
		e.a.stop(time.Time{})
	}
}

// expires returns when the record expires unless it changes, or 0.
func (a *activation) expires() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.staged.Expires(a.d.expire)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
