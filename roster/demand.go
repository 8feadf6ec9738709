// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/supervisor"
)

// A message for an unknown key makes the sender's own agent add it. A key that is idle stops as in a move, with no
// successor, so that the two cannot race:
//
//   - The process itself decides between two turns that it is still idle, and handles nothing afterwards.
//   - A cast that arrives before the fence goes into the parcel. The key then stays, and starts again.
//   - Otherwise its node removes the key. A sender that has been waiting meanwhile adds it again.

// OnDemand declares a roster whose keys start at their first message, on any node. A key is removed when its process
// has handled no message for the duration idle, and owes no reply. The messages of its own timers do not count. Its
// Terminate gets [ErrRemoved], and the next message starts it with a new state.
//
// A process that has owed a deferred reply stays for one to two times idle after giving it, and a state machine stays
// while it has postponed a cast. A key whose process only fails is removed after idle or ten seconds, whichever is
// longer. A message for a new key fails while the roster is full, or the node is cut off.
//
// The state moves with the key: see [Inherit]. The roster does not start if a field of the state has another type on a
// connected node, or seems to be renamed, unless one of the two builds can take over the other's states, as with a
// Restore method. The same holds for [Singleton]. The options are those of [New].
func OnDemand[S any](
	name string,
	start func(ctx context.Context, self *banyan.Self, key string) (S, error),
	idle time.Duration,
	opts ...supervisor.ChildOption,
) *Roster[S, struct{}] {
	r := New(name, func(ctx context.Context, self *banyan.Self, key string, _ struct{}) (S, error) {
		return start(ctx, self, key)
	}, opts...)
	r.d.stateType, r.d.onDemand, r.d.idle = reflect.TypeFor[S](), true, idle
	if idle <= 0 {
		r.d.invalid = fmt.Errorf("invalid idle time %v: it must be positive", idle)
	}
	return r
}

// Single declares one process that runs on one of the nodes. It is a destination for [banyan.Call] and [banyan.Cast].
type Single[S any] struct {
	d  *declaration
	to dest[S]
}

// Singleton declares a process that runs once in the cluster, for as long as any node runs its [Single.Spec]. It is the
// only key of a roster with that name. Its state moves with it: see [Inherit]. The options are those of [New].
func Singleton[S any](
	name string,
	start func(ctx context.Context, self *banyan.Self) (S, error),
	opts ...supervisor.ChildOption,
) *Single[S] {
	r := New(name, func(ctx context.Context, self *banyan.Self, _ string, _ struct{}) (S, error) {
		return start(ctx, self)
	}, opts...)
	r.d.stateType, r.d.onDemand, r.d.single = reflect.TypeFor[S](), true, true
	return &Single[S]{&r.d, dest[S]{target{name, name}}}
}

// Spec returns the child to add to a supervisor, on every node that may run the process or call it.
func (s *Single[S]) Spec() supervisor.Spec { return s.d.spec() }

// Resolve implements [banyan.Dest]. It waits while the process starts or moves.
func (s *Single[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) { return s.to.Resolve(ctx) }

// Try implements [banyan.Via].
func (s *Single[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	return s.to.Try(ctx, a)
}

// String returns the name.
func (s *Single[S]) String() string { return s.d.name }

// demand asks the agent to add a key, and returns when the directory has it. It is called on any goroutine.
func (a *agent) demand(ctx context.Context, key string) error {
	var done pace.Latch
	var err error
	hooks.Do(a.self, func() {
		err = a.addUnlessPresent(key)
		if err == nil {
			a.dir.expect(key, a.keys.Get(key).Data)
		}
		done.Open()
	})
	if err := done.Wait(ctx); err != nil {
		return err
	}
	return err
}

// addUnlessPresent does not wait for the peers: all nodes add the same arguments, so there can be no conflict.
func (a *agent) addUnlessPresent(key string) error {
	switch {
	case a.keys.Get(key).Data != nil:
		return nil
	case a.status.CutOff:
		return a.obstacle()
	case !a.status.Joined:
		return errStopped
	}
	args, err := a.decl.encode(key, reflect.New(a.decl.argsType).Elem())
	if err == nil {
		err = checkGrowth(a.keys, []edit{{Key: key, New: args}})
	}
	if err == nil {
		a.put(key, args)
	}
	return err
}

// addSingleton precedes reconcile.
func (a *agent) addSingleton() {
	if a.decl.single && a.settled {
		_ = a.addUnlessPresent(a.decl.name) // the next flush tries again
	}
}

// expect lets callers wait for a key that the next flush will publish.
func (d *directory) expect(key string, args []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.keys[key]; !known {
		d.keys[key] = location{args: args}
	}
}

// findOrDemand is directory.find, which adds the key to a roster of OnDemand.
func (d *directory) findOrDemand(ctx context.Context, key string, tried []banyan.PID) (banyan.PID, error) {
	for {
		pid, err := d.find(ctx, key, tried)
		if !errors.Is(err, ErrNotFound) {
			return pid, err
		}
		d.mu.RLock()
		demand := d.demand
		d.mu.RUnlock()
		if demand == nil {
			return pid, err
		}
		if err := demand(ctx, key); err != nil {
			return banyan.PID{}, err
		}
	}
}

// noteUse is called by the process, after each message that counts.
func (t *attempt) noteUse() {
	t.touch()
	t.hasHandled.Store(true)
	if hooks.Owed(t.self.Load()) > 0 {
		t.owes.Store(true)
	}
}

func (t *attempt) touch() { t.used.Store(int64(time.Since(t.began))) }

func (t *attempt) usedAt() time.Time { return t.began.Add(time.Duration(t.used.Load())) }

func (t *attempt) isIdle(now time.Time) bool {
	return !t.owes.Load() && now.Sub(t.usedAt()) >= t.agent.decl.idle
}

// isIdle reports whether a running process should stop because nobody uses it.
func (a *agent) isIdle(c *child, now time.Time) bool {
	t := c.attempt
	if a.decl.idle == 0 || !a.settled || now.Sub(t.usedAt()) < a.decl.idle {
		return false
	}
	if t.owes.Swap(false) { // it may have replied a moment ago
		t.noteUse()
	}
	return t.isIdle(now)
}

// wakeWhenIdle schedules the next check of a running process.
func (a *agent) wakeWhenIdle(c *child, now time.Time) {
	at := c.attempt.usedAt().Add(a.decl.idle)
	if !at.After(now) { // the nodes have not settled
		at = now.Add(tickInterval)
	}
	a.wakeAt(c, at)
}

// removeUnused removes a key whose process is not running, unless casts wait for it.
func (a *agent) removeUnused(c *child) {
	hasCasts := c.parcel != nil && len(c.parcel.casts) > 0
	if c.superseded || c.abandoned || hasCasts {
		return
	}
	if a.keys.Get(c.key).Data != nil {
		a.put(c.key, nil)
	}
}

// removeIfFailsUnused keeps a key that cannot run, such as an invalid one, from being restarted for ever.
func (a *agent) removeIfFailsUnused(c *child, now time.Time) {
	if a.decl.idle == 0 {
		return
	}
	if t := c.attempt; t.hasHandled.Load() {
		c.usedAt = t.usedAt()
	}
	if a.settled && now.Sub(c.usedAt) >= max(a.decl.idle, stableAfter) {
		a.removeUnused(c)
	}
}
