// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Members are entities whose constructor adds work: a post to itself, a post to its badge, a job that replies, and a
// reminder. Each round takes a new member, and
//
//  1. reads it, and calls it without a change and with a refusal, none of which may create it or release that work;
//  2. joins, which is its first write;
//  3. wakes it again, which must not repeat the posts or the job;
//  4. perhaps deletes it while its work is pending, and reads it, neither of which may bring it back.

const (
	memberKind  = "member"
	badgeKind   = "badge"
	greetingJob = "greeting"
	// memberDelay is that of a member's own work.
	memberDelay = 600 * millisecond
)

type (
	member struct {
		Joined                       bool
		Welcomes, Replies, Reminders int
	}
	readMember   struct{}
	touchMember  struct{} // it may write, and does not
	refuseMember struct{}
	joinMember   struct{}
	stopMember   struct{}

	welcomeMember struct{}
	memberGreeted struct{}
	remindMember  struct{}
	memberTimer   struct{}

	badge      struct{ Issued int }
	issueBadge struct{}
)

// membership is what has been seen of a member whose first write has been sent.
type membership struct {
	joined   bool     // the write was acknowledged
	leaving  bool     // a deletion has been sent
	left     bool     // and acknowledged
	greeting []string // the ids of its job
}

// memberBuild has the declarations for members.
type memberBuild struct {
	members   *place.Kind[*member]
	badges    *place.Kind[*badge]
	greetings *place.Job[string]
}

func init() {
	banyan.RegisterCall[readMember]("%read_member")
	banyan.RegisterCall[touchMember]("%touch_member")
	banyan.RegisterCall[refuseMember]("%refuse_member")
	banyan.RegisterCall[joinMember]("%join_member")
	banyan.RegisterCall[stopMember]("%stop_member")
	banyan.RegisterCast[welcomeMember]("%welcome_member")
	banyan.RegisterCast[memberGreeted]("%member_greeted")
	place.RegisterReminder[remindMember]("%remind_member")
	banyan.RegisterCast[memberTimer]("%member_timer")
	banyan.RegisterCast[issueBadge]("%issue_badge")
}

func (b *build) declareMembers(s *Scenario) {
	options := []place.Option{placeInternals.DefaultShards(defaultShards)}
	if s.Seed%4 == 1 {
		options = append(options, place.Idle((memberDelay / 3).std()))
	}
	newBadge := func(context.Context, *banyan.Self) (*badge, error) { return &badge{}, nil }
	b.members = place.Entities(memberKind, b.newMember, options...)
	b.badges = place.Entities(badgeKind, newBadge, place.Shards(1))
	b.greetings = place.Jobs(greetingJob, greet)
	b.placed = append(b.placed, b.members, b.badges, b.greetings)
}

func (b *build) newMember(_ context.Context, self *banyan.Self) (*member, error) {
	key, later := place.Key(self), place.After(memberDelay.std())
	return &member{}, errors.Join(
		place.Post(self, b.members.Of(key), welcomeMember{}, later),
		place.Post(self, b.badges.Of(key), issueBadge{}),
		b.greetings.Add(self, key),
		place.Remind(self, "member", time.Now().Add(memberDelay.std()), remindMember{}))
}

func (readMember) ReadOnly() bool                                { return true }
func (readMember) Call(m *member, _ *banyan.Self) (bool, error)  { return m.Joined, nil }
func (touchMember) Call(m *member, _ *banyan.Self) (bool, error) { return m.Joined, nil }

func (refuseMember) Call(m *member, self *banyan.Self) (bool, error) {
	m.Joined = true
	banyan.CastAfter(self, 0, memberTimer{})
	return false, errRefused
}

func (joinMember) Call(m *member, self *banyan.Self) (bool, error) {
	m.Joined = true
	banyan.CastAfter(self, memberDelay.std(), memberTimer{})
	return true, nil
}

func (stopMember) Call(m *member, self *banyan.Self) (bool, error) {
	self.Stop(nil)
	return m.Joined, nil
}

func (welcomeMember) Cast(m *member, self *banyan.Self) error {
	m.Welcomes++
	return m.checkOwnWork(self, "post")
}

func (memberGreeted) Cast(m *member, self *banyan.Self) error {
	m.Replies++
	return m.checkOwnWork(self, "reply")
}

func (remindMember) Cast(m *member, self *banyan.Self) error {
	m.Reminders++ // the constructor sets it again at each wake-up
	return m.checkOwnWork(self, "reminder")
}

func (memberTimer) Cast(m *member, self *banyan.Self) error { return m.checkOwnWork(self, "timer") }

// checkOwnWork checks the state that a member's own work has led to. No fault excuses that. It returns no error.
func (m *member) checkOwnWork(self *banyan.Self, work string) error {
	w, key := nodeOf(self).w, place.Key(self)
	if !m.Joined {
		w.failMember(stateDiffers, key, work, "its %s runs although it does not exist", work)
	}
	if m.Welcomes > 1 || m.Replies > 1 {
		w.failMember(tookEffectTwice, key, work, "it has %+v", *m)
	}
	return nil
}

func (issueBadge) Cast(b *badge, self *banyan.Self) error {
	w, key := nodeOf(self).w, place.Key(self)
	b.Issued++
	if _, sent := w.membershipOf(key); !sent {
		w.failMember(uncommittedCause, key, badgeKind, "its post has arrived before its first write")
	}
	if b.Issued > 1 {
		w.failMember(tookEffectTwice, key, badgeKind, "its post has arrived %d times", b.Issued)
	}
	return nil
}

func greet(ctx context.Context, key string) error {
	w, id := nodeOf(ctx).w, place.JobID(ctx)
	w.changeMembership(key, func(m *membership) {
		if !slices.Contains(m.greeting, id) {
			m.greeting = append(m.greeting, id)
		}
	})
	if m, sent := w.membershipOf(key); !sent {
		w.failMember(uncommittedCause, key, greetingJob, "its job runs before its first write")
	} else if len(m.greeting) > 1 {
		w.failMember(chargedTwice, key, greetingJob, "its job has the ids %q", m.greeting)
	}
	if err := sleepFor(ctx, memberDelay); err != nil {
		return err
	}
	return place.Reply(ctx, memberGreeted{})
}

func (w *world) membershipOf(key string) (m membership, sent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m, sent = w.memberships[key]
	return m, sent
}

// changeMembership does nothing before the first write.
func (w *world) changeMembership(key string, change func(*membership)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m, sent := w.memberships[key]; sent {
		change(&m)
		w.memberships[key] = m
	}
}

func (w *world) failMember(s Symptom, key, fact, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.locked(func() { w.fail(s, append(w.restoreFacts(), memberKind, fact), "%s at %v: %s", key, now(), text) })
}

func (o *observers) startMembers() {
	w := o.w
	random := rand.New(rand.NewPCG(w.scenario.Seed, uint64(memberDelay)))
	o.repeat(second, func(round int) {
		if w.isFixed() || !w.eventful() {
			return
		}
		r := memberRound{observers: o, key: fmt.Sprint("m", round), node: random.IntN(60), leaves: random.IntN(2) == 0}
		r.absentFor = Duration(random.Int64N(int64(2 * memberDelay)))
		r.storedFor = Duration(random.Int64N(int64(2 * memberDelay)))
		r.run()
	})
}

// memberRound is one round of a member.
type memberRound struct {
	*observers
	key                  string
	node                 int // others are counted from it
	absentFor, storedFor Duration
	leaves               bool
}

func (r memberRound) run() {
	w := r.w
	callMember(r, 0, readMember{})
	callMember(r, 1, touchMember{})
	callMember(r, 2, refuseMember{})
	sleep(r.absentFor)
	if m := r.peek(); m != nil {
		w.failMember(stateDiffers, r.key, "exists", "it is stored before its first write: %+v", *m)
	}

	w.locked(func() { w.memberships[r.key] = membership{} })
	if !callMember(r, 0, joinMember{}) { // the write may still happen
		return
	}
	w.changeMembership(r.key, func(m *membership) { m.joined = true })
	sleep(r.storedFor / 2)
	callMember(r, 1, stopMember{})
	callMember(r, 2, touchMember{})
	sleep(r.storedFor / 2)
	if r.leaves {
		r.leave()
	}
}

func (r memberRound) leave() {
	w := r.w
	w.changeMembership(r.key, func(m *membership) { m.leaving = true })
	if w.operate(r.node, func(o operator) error { return o.node.build.members.Delete(o.ctx, r.key) }) != nil {
		return
	}
	w.changeMembership(r.key, func(m *membership) { m.left = true })
	callMember(r, 1, readMember{})
	callMember(r, 2, touchMember{})
}

// callMember reports whether the call has succeeded.
func callMember[Q banyan.Query[*member, bool]](r memberRound, offset int, m Q) bool {
	began := now()
	err := r.w.operate(r.node+offset, func(o operator) error {
		return errorOf(banyan.Call(o.ctx, o.node.build.members.Of(r.key), m, banyan.Timeout(clientTimeout.std())))
	})
	if err != nil && !errors.Is(err, errRefused) && r.isUndisturbedSince(began) {
		r.w.failMember(failedWithoutFault, r.key, "call", "%T: %v", m, err)
	}
	return err == nil
}

// peek returns the stored member, or nil.
func (r memberRound) peek() (stored *member) {
	_ = r.w.operate(r.node, func(o operator) error { // a read may fail
		m, found, err := o.node.build.members.Peek(o.ctx, r.key)
		if found && err == nil {
			stored = m
		}
		return err
	})
	return stored
}

// awaitMembers checks that the work of each member that has joined has happened, and that none has come back.
func (w *world) awaitMembers() []Violation {
	var missing []Violation
	for round, began := 0, now(); ; round++ {
		missing = nil
		w.mu.Lock()
		memberships := maps.Clone(w.memberships)
		w.mu.Unlock()
		for _, key := range slices.Sorted(maps.Keys(memberships)) {
			if err := w.operate(round, func(o operator) error { return o.checkMember(key, memberships[key]) }); err != nil {
				missing = append(missing, violation(neverHappened, []string{memberKind}, "%s: %v", key, err))
			}
		}
		if len(missing) == 0 || now()-began > longestSettle/2 {
			break
		}
		w.cluster.Pass((10 * second).std())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.violations, missing)
}

// checkMember returns an error while some work of a member is missing.
func (o operator) checkMember(key string, seen membership) error {
	m, stored, memberErr := o.node.build.members.Peek(o.ctx, key)
	_, issued, badgeErr := o.node.build.badges.Peek(o.ctx, key)
	if err := errors.Join(memberErr, badgeErr); err != nil {
		return err
	}
	var lasts bool // what was acknowledged
	o.locked(func() { lasts = !o.restoredCluster() })
	switch {
	case stored && seen.left && lasts:
		o.failMember(deletionIgnored, key, "exists", "it is stored after its deletion: %+v", *m)
	case !stored && seen.joined && !seen.leaving && lasts:
		o.failMember(commitLost, key, "exists", "it has joined, and is not stored")
	case stored && (m.Welcomes == 0 || m.Replies == 0 || m.Reminders == 0):
		return fmt.Errorf("it lacks some of its own work: %+v", *m)
	case (stored || seen.joined && lasts) && (!issued || len(seen.greeting) == 0):
		return fmt.Errorf("its badge is issued: %v, and its job has the ids %q", issued, seen.greeting)
	}
	return nil
}
