// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/statem"
)

// Tills are saved state machines that postpone payments until they are open. Each round takes a new till, and
//
//  1. reads it, and sends it messages with IfExists, none of which may create it;
//  2. pays by a post, and with a key but gives up, and then pays by a call, and perhaps with the key again;
//  3. opens it, pays once more, and repeats the key;
//  4. posts a message whose Enter or inserted event fails at first, and a payment behind that.
//
// A till opens by a timeout if a fault has interrupted its round. till_audits.go has the tills that postpone a timeout.

const (
	tillKind    = "till"
	openingTime = 6 * second
	// paymentGap separates the payments of a round, so that their order is known.
	paymentGap = 400 * millisecond
	// crowdSize is more than the deliveries of a shard.
	crowdSize = 140
)

type tillState string

const (
	tillClosed  tillState = "closed"
	tillOpening tillState = "opening"
	tillOpen    tillState = "open"
	tillJammed  tillState = "jammed"
)

// The payments of a round.
const (
	paidByKey    = "key"
	paidByPost   = "post"
	paidByCall   = "call"
	paidWhenOpen = "open"
	paidAfterJam = "after jam"
)

type (
	till struct {
		statem.Machine[tillState]
		Starts        int // how often it has entered its first state
		Moves, Enters int // they are equal between turns
		Jams, Repairs int // likewise
		Paid          []string
		EnterFails    bool
		AuditDue      bool // its timeout has fired, and is postponed
	}
	payTill   struct{ Payment string }
	payByPost payTill
	readTill  struct{}
	lateTill  struct{}
	openTill  struct{}
	tillTimer struct{}
	// jamTill fails in its first attempt: in Enter, or else in the event that it inserts.
	jamTill    struct{ InEnter bool }
	repairTill struct{}
	// tillOrder makes another till post to some. With Jam it posts a jamTill first.
	tillOrder struct {
		Keys         []string
		Payment      string
		Jam, InEnter bool
	}
)

func init() {
	banyan.RegisterCall[payTill]("%pay_till")
	banyan.RegisterCast[payByPost]("%pay_till_by_post")
	banyan.RegisterCall[readTill]("%read_till")
	banyan.RegisterCall[lateTill]("%late_till")
	banyan.RegisterCall[openTill]("%open_till")
	place.RegisterReminder[tillTimer]("%till_timer")
	banyan.RegisterCast[jamTill]("%jam_till")
	banyan.RegisterCall[tillOrder]("%till_order")
}

func (t *till) moveTo(state tillState) {
	if t.State() != state {
		t.Moves++
		t.Next(state)
	}
}

func (t *till) Enter(self *banyan.Self, _ tillState) error {
	switch t.State() {
	case tillClosed:
		t.Starts++
		return nil
	case tillOpening:
		statem.StateTimeout(t, openingTime.std(), tillTimer{})
	case tillJammed:
		if t.EnterFails && place.Attempt(self) < 2 {
			return errFailed
		}
	}
	t.Enters++
	return nil
}

func (m payTill) Call(t *till, _ *banyan.Self) (int, error) {
	if t.State() != tillOpen {
		t.moveTo(tillOpening)
		return 0, t.Postpone()
	}
	t.Paid = append(t.Paid, m.Payment)
	return len(t.Paid), nil
}

func (m payByPost) Cast(t *till, self *banyan.Self) error { return errorOf(payTill(m).Call(t, self)) }

func (readTill) ReadOnly() bool                            { return true }
func (readTill) Call(t *till, _ *banyan.Self) (int, error) { return len(t.Paid), nil }
func (lateTill) IfExists() bool                            { return true }
func (lateTill) Call(*till, *banyan.Self) (bool, error)    { return true, nil }

func (openTill) Call(t *till, self *banyan.Self) (bool, error) {
	return true, tillTimer{}.Cast(t, self)
}

func (tillTimer) Cast(t *till, _ *banyan.Self) error {
	t.moveTo(tillOpen)
	return nil
}

func (m jamTill) Cast(t *till, _ *banyan.Self) error {
	t.Jams++
	t.EnterFails = m.InEnter
	t.moveTo(tillJammed)
	statem.Insert(t, repairTill{})
	return nil
}

func (repairTill) Cast(t *till, self *banyan.Self) error {
	t.Repairs++
	t.moveTo(tillOpen)
	if place.Attempt(self) < 2 {
		return errFailed
	}
	return nil
}

func (m tillOrder) Call(_ *till, self *banyan.Self) (_ bool, err error) {
	for _, key := range m.Keys {
		to := nodeOf(self).build.tills.Of(key)
		if m.Jam {
			err = errors.Join(err, place.Post(self, to, jamTill{m.InEnter}))
		}
		err = errors.Join(err, place.Post(self, to, payByPost{m.Payment}))
	}
	return true, err
}

func (b *build) declareTills(s *Scenario) {
	newTill := func(context.Context, *banyan.Self) (*till, error) { return &till{Machine: statem.In(tillClosed)}, nil }
	options := []place.Option{place.Transactional(), place.Shards(1)}
	if s.Seed%3 == 0 {
		options[0] = place.Saved()
	}
	if s.Seed%7 < 3 {
		options = append(options, place.Idle((paymentGap / 2).std()))
	}
	b.tills = place.Entities(tillKind, newTill, options...)
	b.placed = append(b.placed, b.tills)
}

func (o *observers) startTills() {
	w := o.w
	random := rand.New(rand.NewPCG(w.scenario.Seed, crowdSize))
	o.repeat(second, func(round int) {
		if w.isFixed() || !w.eventful() {
			return
		}
		r := tillRound{observers: o, key: fmt.Sprint("t", round), began: now(), node: random.IntN(60)}
		r.crowded = round == 0 && random.IntN(4) == 0 && w.scenario.Limits.PerSender == 0 && w.scenario.Limits.Memory == 0
		r.repeatsEarly, r.postsFirst, r.inEnter = random.IntN(2) == 0, random.IntN(2) == 0, random.IntN(2) == 0
		r.closedFor = paymentGap + Duration(random.Int64N(int64(2*second)))
		r.run()
		if round%4 == 0 {
			r.audit()
		}
	})
}

// tillRound is one round of a till.
type tillRound struct {
	*observers
	key       string
	began     Duration
	node      int // others are counted from it
	closedFor Duration
	// crowded says that other tills are postponing posts of the same shard. repeatsEarly says that the key is repeated
	// before the till opens. With postsFirst, the call with the key does not change the state.
	crowded, repeatsEarly, postsFirst, inEnter bool
}

func (r tillRound) run() {
	r.checkAbsent()
	if r.crowded {
		order := tillOrder{Payment: paidByPost}
		for i := range crowdSize {
			order.Keys = append(order.Keys, fmt.Sprint("crowd", i))
		}
		r.order(order)
	}
	if !r.postsFirst {
		r.pay(0, paidByKey, paymentGap)
	}
	r.order(tillOrder{Keys: []string{r.key}, Payment: paidByPost})
	sleep(paymentGap)
	if r.postsFirst {
		r.pay(0, paidByKey, paymentGap)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() { r.pay(1, paidByCall, 2*openingTime) })
	want := []string{paidByPost, paidByCall, paidWhenOpen, paidByKey}
	if r.repeatsEarly {
		sleep(paymentGap)
		waiting.Go(func() { r.pay(2, paidByKey, 2*openingTime) })
		want = []string{paidByPost, paidByCall, paidByKey, paidWhenOpen}
	}
	sleep(r.closedFor)
	r.expectSuccess("open", callTill(r, 2, r.key, openTill{}))
	r.pay(0, paidWhenOpen, 2*openingTime)
	waiting.Wait()
	r.pay(1, paidByKey, 2*openingTime)
	r.checkOrder(want)
	r.order(tillOrder{Keys: []string{r.key}, Payment: paidAfterJam, Jam: true, InEnter: r.inEnter})
}

func callTill[R any, Q banyan.Query[*till, R]](r tillRound, offset int, key string, m Q, opts ...banyan.CallOption) error {
	n, done := r.w.pick(r.node + offset)
	defer done()
	if n == nil {
		return errGone
	}
	return errorOf(banyan.Call(n.ctx, n.build.tills.Of(key), m, opts...))
}

// checkAbsent checks that only a message that writes creates a till. No fault excuses that.
func (r tillRound) checkAbsent() {
	r.expectSuccess("read", callTill(r, 0, r.key, readTill{}))
	for offset := range 2 {
		if callTill(r, offset, r.key, lateTill{}) == nil {
			r.fail(stateDiffers, string(IfExists), "a message was handled although the till does not exist")
		}
	}
}

func (r tillRound) pay(offset int, payment string, timeout Duration) {
	opts := []banyan.CallOption{banyan.Timeout(timeout.std())}
	if payment == paidByKey {
		opts = append(opts, place.Once(payment))
	}
	err := callTill(r, offset, r.key, payTill{payment}, opts...)
	switch {
	case err == nil:
		r.w.locked(func() { r.w.tillPayments[r.key] = append(r.w.tillPayments[r.key], payment) })
	case errors.Is(err, banyan.ErrReplyLost):
		r.fail(wrongReply, payment, "a postponed call claims an effect: %v", err)
	case timeout > paymentGap:
		r.expectSuccess(payment, err)
	}
}

// order has the posts sent by a till of this round.
func (r tillRound) order(m tillOrder) {
	err := callTill(r, 0, "clerk of "+r.key, m)
	r.expectSuccess("order", err)
	if err == nil {
		r.w.locked(func() { r.w.tillPayments[m.Keys[0]] = append(r.w.tillPayments[m.Keys[0]], m.Payment) })
	}
}

// checkOrder checks that the payments were handled at once, and in the order in which they had been postponed.
func (r tillRound) checkOrder(want []string) {
	t, ok := r.w.peekTill(r.node, r.key)
	pauses := r.w.scenario.does(pauseCommand) || r.w.scenario.Limits.Memory != 0
	if ok && !slices.Equal(t.Paid, want) && !pauses && r.undisturbed() {
		r.fail(outOfOrder, "released", "it has the payments %q, want %q", t.Paid, want)
	}
}

func (r tillRound) expectSuccess(what string, err error) {
	if err != nil && r.undisturbed() {
		r.fail(failedWithoutFault, what, "%s: %v", what, err)
	}
}

// undisturbed reports whether neither a fault, a command nor a program's own failure can have affected the round.
func (r tillRound) undisturbed() bool { return r.isUndisturbedSince(r.began) }

func (r tillRound) fail(s Symptom, fact, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.w.locked(func() { r.w.fail(s, []string{tillKind, fact}, "%s at %v: %s", r.key, now(), text) })
}

// peekTill returns a stored till, and checks what holds between all its turns.
func (w *world) peekTill(number int, key string) (t *till, ok bool) {
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return nil, false
	}
	t, ok, err := n.build.tills.Peek(n.ctx, key)
	if err != nil || !ok {
		return nil, false
	}
	shown, _ := json.Marshal(t) // the state would be missing
	distinct := slices.Compact(slices.Sorted(slices.Values(t.Paid)))
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case t.Starts != 1 || t.Moves != t.Enters || t.Jams != t.Repairs || t.State() == tillJammed:
		w.fail(stateDiffers, []string{tillKind, "step"}, "%s has a part of a step at %v: %s", key, now(), shown)
	case !strings.Contains(string(shown), `:"`+string(t.State())+`",`):
		w.fail(wrongRead, []string{tillKind, "JSON"}, "%s is %s, and its JSON is %s", key, t.State(), shown)
	case (len(distinct) != len(t.Paid) || t.Jams > 1) && !w.scenario.does(lossyFailoverFault):
		w.fail(tookEffectTwice, []string{tillKind}, "%s at %v: %s", key, now(), shown)
	}
	return t, true
}

// awaitTills checks that each payment that was acknowledged or posted arrives, unless a restore may have undone it.
func (w *world) awaitTills() []Violation {
	var missing []Violation
	for round, began := 0, now(); ; round++ {
		missing = nil
		for key, payments := range w.tillPayments { // the observers have stopped
			t, ok := w.peekTill(round, key)
			lacks := func(payment string) bool { return !ok || !slices.Contains(t.Paid, payment) }
			if i := slices.IndexFunc(payments, lacks); i >= 0 && !w.restoredCluster() {
				missing = append(missing, violation(neverHappened, []string{tillKind, payments[i]}, "%s lacks a payment", key))
			}
			if ok && t.AuditDue {
				missing = append(missing, violation(neverHappened, []string{tillKind, auditTimeout}, "%s has lost a timeout", key))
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
