// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An entity has a unique value if its committed record says so. The row of the value's claim only says whom to ask,
// and orders those who want it:
//
//  1. The entity notes the value as pending, in the memory of its shard's holder.
//  2. It writes the claim, with a new nonce. If that names another entity, it first asks the holder of that whether
//     the value is committed or pending there. If neither, it replaces the claim, provided that the nonce is the same.
//  3. It checks that the index is complete: see unique_coverage.go. An entity that has the value and no claim cannot
//     be indexed while the value is pending, so it is noticed here.
//  4. It commits its record. The value is pending until that has ended.
//
// A holder answers only if its token is at least that of the claim, and reads behind its fence. So its "neither" holds
// until the entity claims again, which changes the nonce. A claim that is left behind therefore blocks nobody. It is
// deleted in the background, by the same question.

func init() { banyan.RegisterCall[holdsQuery]("") } // it may get fields

type valueState uint8

const (
	valueFree valueState = iota
	valuePending
	valueHeld
)

// claimSet has the values that an activation is taking.
type claimSet struct {
	a       *activation
	pending []pendingValue // guarded by activation.mu
}

// pendingValue is a value that is being taken.
type pendingValue struct {
	store.IndexEntry
	seq uint64 // of the first staged record that has it; 0: there is none yet
}

const (
	// claimTime is how long a turn tries to claim its values.
	claimTime = 4 * time.Second
	// completeTime is how much of that it waits for an index, as it must for a moment when a kind is new.
	completeTime = 2 * time.Second
	// The first shard of a kind looks for the claims that crashes have left.
	firstClaimSweep = 10 * time.Minute
	claimSweep      = 24 * time.Hour
	maxAbandoned    = 4096
)

var errContended = errors.New("another entity is taking a unique value, or its node is unavailable; try again")

// indexRefusal is the error of a turn that takes a value of an incomplete unique index.
type indexRefusal struct {
	error
	entity string // whose turn it was; a caller on the same node gets this error too, and may return it
}

func (e *indexRefusal) Unwrap() error { return e.error }

// claimValues claims the unique values that next has and old has not. With share it joins the entities that have them
// already. Call settleClaims when the record has been staged or saved, or given up.
func (a *activation) claimValues(ctx context.Context, old, next []store.IndexEntry, share bool) error {
	values := newValues(old, next)
	if len(values) == 0 {
		return nil
	}
	if a.claims.Load() == nil {
		a.claims.CompareAndSwap(nil, &claimSet{a: a})
	}
	return a.claims.Load().take(ctx, values, share)
}

func (s *claimSet) take(ctx context.Context, values []store.IndexEntry, share bool) error {
	a := s.a
	ctx, cancel := context.WithTimeout(a.tenure.p.node.Context(ctx), claimTime)
	defer cancel()
	a.tenure.registrar.enter(a)
	waitUntil := time.Now().Add(completeTime)
	for tries := 1; ; tries++ {
		err := s.claimAll(ctx, values, share)
		var incomplete *index
		if err == nil && !share {
			incomplete, err = s.incompleteIndex(ctx, values)
		}
		if err == nil && incomplete == nil {
			a.tenure.p.step("after claim", a.name)
			return nil
		}
		if errors.Is(err, ErrTaken) {
			return err
		}
		// Pending values would hold up the backfill, and two entities that each have one of two values each other.
		s.settle()
		if incomplete != nil {
			_, err = a.kind.awaitComplete(ctx, incomplete, time.Until(waitUntil))
		}
		if errors.Is(err, ErrIndexIncomplete) {
			return &indexRefusal{fmt.Errorf("take a value of unique index %q: %w", incomplete.name, err), a.name}
		}
		if err != nil && !backoff.Sleep(ctx, rand.N(backoff.Nth(tries-1, 4*time.Millisecond, pace.ScanRetry))+time.Millisecond) {
			return Temporary(fmt.Errorf("claim a unique value: %s", err.Error()))
		}
	}
}

// claimAll notes the values as pending, and claims them. ErrTaken takes precedence over other errors.
func (s *claimSet) claimAll(ctx context.Context, values []store.IndexEntry, share bool) error {
	a := s.a
	a.mu.Lock()
	for _, x := range values {
		s.pending = append(s.pending, pendingValue{IndexEntry: x})
	}
	a.mu.Unlock()
	errs := make([]error, len(values))
	var claims sync.WaitGroup
	for i := range values[1:] {
		claims.Go(func() { errs[i+1] = s.claimOrJoin(ctx, values[i+1], share) })
	}
	errs[0] = s.claimOrJoin(ctx, values[0], share)
	claims.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrTaken) }); i >= 0 {
		return errs[i]
	}
	return cmp.Or(errs...)
}

// claimOrJoin is claim, except that it records a duplicate if the stored state has the value already. Refusing that
// would fail every write of the entity, and hide the duplicate.
func (s *claimSet) claimOrJoin(ctx context.Context, x store.IndexEntry, share bool) error {
	a := s.a
	taken := s.claim(ctx, x, share)
	if !errors.Is(taken, ErrTaken) || !s.stagedRecord().Exists {
		return taken
	}
	had, err := a.kind.hadUnlisted(ctx, a.key, x)
	if err != nil || !had {
		return cmp.Or(err, taken)
	}
	return s.claim(ctx, x, true)
}

// incompleteIndex returns an index of values in which a missing claim proves nothing, or nil. It skips an index that
// waits for this very entity, whose state could not be indexed: correcting that state is the only way to complete it.
func (s *claimSet) incompleteIndex(ctx context.Context, values []store.IndexEntry) (*index, error) {
	a := s.a
	c, err := a.kind.coverage(ctx)
	if err != nil {
		return nil, err
	}
	r := s.stagedRecord()
	for _, v := range values {
		awaited := r.Exists && !r.Evaluated([]string{v.Index})
		if c.missing[v.Index] > 0 && !awaited {
			return a.d.indexByID(v.Index), nil
		}
	}
	return nil, nil
}

func (s *claimSet) stagedRecord() *store.Record {
	a := s.a
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.staged.Record
}

func newValues(old, next []store.IndexEntry) (values []store.IndexEntry) {
	for _, x := range next {
		if x.Unique() && !slices.Contains(old, x) {
			values = append(values, x)
		}
	}
	return values
}

func (s *claimSet) claim(ctx context.Context, x store.IndexEntry, share bool) error {
	a := s.a
	l, me := a.kind, store.Owner{Key: a.key, Token: a.tenure.token.Value()}
	isMe := func(o store.Owner) bool { return o.Key == me.Key }
	var checked store.Claim
	for owners := []store.Owner{me}; ; {
		next := owners
		old, set, err := l.space.SetClaim(ctx, x, func(c store.Claim) ([]store.Owner, bool) {
			if i := slices.IndexFunc(c.Owners, isMe); i >= 0 && c.Owners[i].Token > me.Token { // this holder is stale
				return nil, false
			}
			next = owners
			if share && len(c.Owners) > 1 { // joining drops nobody, so nobody need be asked
				next = append(slices.DeleteFunc(slices.Clone(c.Owners), isMe), me)
				return next, true
			}
			return next, c.Nonce == checked.Nonce || len(owners) == 1 && (len(c.Owners) == 0 || len(c.Owners) == 1 && isMe(c.Owners[0]))
		})
		if set && err == nil && len(next) > 1 {
			logqueue.Of(l.p.node).Error("unique value is a duplicate", "name", a.name, "index", a.d.indexByID(x.Index).name,
				"other", next[0].Key, "remedy", `change or delete all entities but one; "banyan entity duplicates" lists them`)
		}
		if set || err != nil {
			return err
		}
		owners, checked = nil, old
		for _, o := range old.Owners {
			if isMe(o) && o.Token > me.Token {
				return ErrStale
			} else if isMe(o) {
				continue
			}
			switch state, err := l.stateOf(ctx, o, x); {
			case err != nil:
				return err
			case state == valuePending:
				return errContended
			case state == valueHeld && !share:
				taken := fmt.Errorf("index %q: %w", a.d.indexByID(x.Index).name, ErrTaken)
				return failure.Public(taken, taken.Error())
			case state == valueHeld:
				owners = append(owners, o)
			}
		}
		owners = append(owners, me)
	}
}

// stage notes which pending values the staged record has. s may be nil. With mu held.
func (s *claimSet) stage() {
	if s == nil {
		return
	}
	a := s.a
	for i, v := range s.pending {
		if v.seq == 0 && slices.Contains(a.staged.Index, v.IndexEntry) {
			s.pending[i].seq = a.staged.seq
		}
	}
}

// settleClaims gives up the pending values that have not been staged.
func (a *activation) settleClaims() {
	if s := a.claims.Load(); s != nil {
		s.settle()
	}
}

func (s *claimSet) settle() { s.drop(func(v pendingValue) bool { return v.seq == 0 }) }

// isPending reports whether x is being taken, and its commit has not ended.
func (s *claimSet) isPending(x store.IndexEntry) bool {
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	return slices.ContainsFunc(s.pending, func(v pendingValue) bool {
		return v.IndexEntry == x && (v.seq == 0 || v.seq > s.a.durable.seq)
	})
}

// drop forgets the pending values that are durable, and gives up those that drop selects.
func (s *claimSet) drop(drop func(pendingValue) bool) {
	a := s.a
	var abandoned []store.Release
	a.mu.Lock()
	s.pending = slices.DeleteFunc(s.pending, func(v pendingValue) bool {
		durable := v.seq != 0 && v.seq <= a.durable.seq
		if (durable || drop(v)) && !slices.Contains(a.durable.Index, v.IndexEntry) {
			abandoned = append(abandoned, store.Release{Key: a.key, Value: v.IndexEntry})
		}
		return durable || drop(v)
	})
	a.mu.Unlock()
	if len(abandoned) > 0 {
		a.tenure.registrar.release(abandoned...)
	}
}

// stateOf returns whether the owner of a claim has its value.
func (l *localKind) stateOf(ctx context.Context, o store.Owner, x store.IndexEntry) (valueState, error) {
	if r, err := l.space.Record(ctx, o.Key); err != nil || slices.Contains(r.Index, x) {
		return valueHeld, err
	}
	node, err := l.holder(ctx, o.Key)
	if err != nil {
		return valuePending, err
	}
	return banyan.Call(ctx, At(node).at, holdsQuery{l.kind.d.name, o, x.Index, []byte(x.Value)}, banyan.Timeout(time.Second))
}

type holdsQuery struct {
	Kind  string
	Owner store.Owner
	Index string
	Value []byte
}

func (m holdsQuery) Call(s *remoteServer, self *banyan.Self) (valueState, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (valueState, error) {
		running, ok := l.running.Load(l.shardOf(m.Owner.Key).now().part)
		if !ok {
			return valuePending, nil
		}
		return running.(*shard).tenure.registrar.stateOf(ctx, m.Owner, store.IndexEntry{Index: m.Index, Listed: true, Value: string(m.Value)})
	})
}

// registrar knows the pending values of one shard for one tenure, and deletes the claims of those that were given up.
type registrar struct {
	c *courier
	l *localKind

	mu        sync.Mutex
	takers    map[string]*activation // by key: those that have claimed, until they have stopped
	abandoned []store.Release        // that have no row
	wanted    bool                   // there may be releases
	working   bool
}

func newRegistrar(c *courier, l *localKind, part store.Part) *registrar {
	r := &registrar{c: c, l: l, takers: map[string]*activation{}}
	if l.hasUnique() {
		r.release()
	}
	if l.hasUnique() && part.Number == 0 {
		c.p.office.spawn(r.sweep)
	}
	return r
}

func (r *registrar) enter(a *activation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if phase, _ := a.status(); phase != stopped { // else its successor may have entered
		r.takers[a.key] = a
	}
}

// leave is called when the last commit of an activation has ended.
func (r *registrar) leave(a *activation) {
	claims := a.claims.Load()
	if claims == nil {
		return
	}
	claims.drop(func(pendingValue) bool { return true })
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.takers[a.key] == a {
		delete(r.takers, a.key)
	}
}

func (r *registrar) stateOf(ctx context.Context, o store.Owner, x store.IndexEntry) (valueState, error) {
	if r == nil || r.c.t.token.Value() < o.Token || !r.c.t.valid() {
		return valuePending, nil
	}
	r.mu.Lock()
	a := r.takers[o.Key]
	r.mu.Unlock()
	if a != nil && a.claims.Load().isPending(x) {
		return valuePending, nil
	}
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	if held, err := r.c.t.store.Holds(ctx, o.Key, x); err != nil || held {
		return valueHeld, err
	}
	return valueFree, nil
}

// release has the claims of these values deleted, and those of the stored releases. It does not block.
func (r *registrar) release(abandoned ...store.Release) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted = true
	if len(r.abandoned) < maxAbandoned { // sweep finds the rest
		r.abandoned = append(r.abandoned, abandoned...)
	}
	if !r.working {
		r.working = true
		r.c.p.office.spawn(r.work)
	}
}

func (r *registrar) work() {
	ctx, shard := r.c.Context(), r.c.t.store
	for backoff.Sleep(ctx, pace.ScanRetry) {
		r.mu.Lock()
		wanted, abandoned := r.wanted, r.abandoned
		r.working, r.wanted, r.abandoned = wanted, false, nil
		r.mu.Unlock()
		if !wanted {
			return
		}
		stored, err := shard.Releases(ctx)
		for _, v := range slices.Concat(abandoned, stored) {
			if err == nil {
				err = r.unclaim(ctx, v.Key, v.Value, r.stateOf)
			}
		}
		if err == nil {
			err, abandoned = shard.Released(ctx, stored), nil
		}
		if err != nil || len(stored) > 0 {
			r.release(abandoned...)
		}
	}
}

type valueOracle func(context.Context, store.Owner, store.IndexEntry) (valueState, error)

// unclaim removes a key from the claim of a value, unless it has or is taking that.
func (r *registrar) unclaim(ctx context.Context, key string, x store.IndexEntry, stateOf valueOracle) error {
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	for {
		claim, err := r.l.space.Claim(ctx, x)
		i := slices.IndexFunc(claim.Owners, func(o store.Owner) bool { return o.Key == key })
		if err != nil || i < 0 {
			return err
		}
		if state, err := stateOf(ctx, claim.Owners[i], x); err != nil || state != valueFree {
			return cmp.Or(err, r.c.Context().Err(), r.checkValid())
		}
		_, set, err := r.l.space.SetClaim(ctx, x, func(c store.Claim) ([]store.Owner, bool) {
			return slices.Delete(slices.Clone(claim.Owners), i, i+1), c.Nonce == claim.Nonce
		})
		if set || err != nil {
			return err
		}
	}
}

func (r *registrar) checkValid() error {
	if !r.c.t.valid() {
		return ErrStale
	}
	return nil
}

// sweep checks all claims of the kind now and then. What fails waits for the next time.
func (r *registrar) sweep() {
	ctx, timer := r.c.Context(), doze.Of(r.c.p.node).NewTimer(claimSweep)
	defer timer.Stop()
	for wait := firstClaimSweep; ; wait = claimSweep {
		for due := time.Now().Add(wait); time.Now().Before(due); {
			timer.ResetDeadline(time.Until(due), claimSweep)
			select {
			case <-timer.C:
			case <-ctx.Done():
				return
			}
		}
		for after := (store.IndexEntry{}); ctx.Err() == nil; backoff.Sleep(ctx, pace.ScanRetry) {
			page, _ := r.l.space.Claims(ctx, false, after)
			if len(page) == 0 {
				break
			}
			after = page[len(page)-1].IndexEntry
			r.sweepPage(ctx, page)
		}
	}
}

func (r *registrar) sweepPage(ctx context.Context, page []store.Claimed) {
	var keys []string
	var values []store.IndexEntry
	for _, c := range page {
		for _, o := range c.Owners {
			keys, values = append(keys, o.Key), append(values, c.IndexEntry)
		}
	}
	records, err := r.l.space.PeekAll(ctx, keys, r.l.partOf, false)
	for i := 0; err == nil && i < len(keys); i++ {
		if !slices.Contains(records[i].Record.Index, values[i]) {
			_ = r.unclaim(ctx, keys[i], values[i], r.l.stateOf) // see sweep
		}
	}
}

func (l *localKind) partOf(key string) store.Part { return l.shardOf(key).now().part }
