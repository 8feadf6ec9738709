// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// A process whose constructor has inherited a state also leaves one:
//
//  1. It exits with ErrMoved, and its goroutines return. Nothing can change the state from then on.
//  2. The agent encodes the state into the key's parcel, and only then releases the key.
//  3. The next start fetches the parcel, and its constructor decodes the state.
//
// A start that fails keeps the parcel for the next one, unless the state is what it could not decode.

const maxStateSize = 64 << 20

// Inherit makes a state move with its key. Call it in the constructor of [New], with a pointer to the state or to a
// part of it. After a move, it sets the fields to those that the previous process had after its Terminate. At any other
// start, as after a crash, it changes nothing.
//
//	func newFeed(ctx context.Context, self *banyan.Self, key string, source Source) (*Feed, error) {
//		f := &Feed{}
//		if err := roster.Inherit(self, &f.Cursor); err != nil {
//			return nil, err
//		}
//		return f, f.connect(ctx, source, f.Cursor)
//	}
//
// The value is encoded like the state of an entity, so builds can add and remove fields. Inherit returns an error if
// its type cannot be encoded whole: export each field, or tag it `place:"-"`.
//
// [OnDemand] and [Singleton] inherit the whole state when the constructor has returned. To have it earlier, call
// Inherit with the pointer that the constructor will return.
//
// A field that the previous build lacked keeps the constructor's value, and one that this build lacks is kept for the
// next move. To rename a field, keep its old name in a `place` tag. Snapshot and Restore methods work as for an entity.
// Pointers to one value become separate values.
//
// Pending timers of CastAfter move with the state, unless the constructor sets one for that message type. So do the
// timeouts of a state machine, which does not enter its state again. Their messages must be registered, or the process
// crashes when it sets one. Casts to [banyan.Me] move too, so drive a loop that the constructor starts with CastAfter,
// or each move adds a loop. A subscription with Deliver in the successor's constructor begins with a pubsub.Gap.
func Inherit[T any](self *banyan.Self, state *T) error {
	t, ok := constructing.Load(self)
	if !ok {
		return errors.New("roster: Inherit: call it in the constructor of a roster's process, with its Self")
	}
	return t.(*attempt).inheritState(reflect.ValueOf(state))
}

// constructing has the *attempt of each *banyan.Self whose constructor is running.
var constructing sync.Map

// snapshotter and restorer are place.Snapshotter and place.Restorer.
type (
	snapshotter interface {
		Snapshot() (version int, data []byte, err error)
	}
	restorer interface {
		Restore(version int, data []byte) error
	}
)

// packedState is an encoded state. It is zero if there is none. Fields may be added.
type packedState struct {
	Incarnation incarnation // of its process
	Version     int         // of a snapshotter
	Data        []byte

	Timers      []packedTimer
	HasTimeouts bool // Timers has all timeouts of its state machine
}

func (s packedState) isZero() bool { return len(s.Incarnation) == 0 }

// incarnation identifies a key from its addition until it is removed or changed, also if it is then added again with
// equal arguments. It has several dots if nodes have added the key at the same time.
type incarnation []replica.Dot

func (i incarnation) is(other incarnation) bool {
	return slices.ContainsFunc(i, func(d replica.Dot) bool { return slices.Contains(other, d) })
}

// movingState is a state that will go to the successor of its process.
type movingState struct {
	pointer reflect.Value
	typ     *codec.Type    // nil for a snapshotter
	tracker *codec.Tracker // likewise. It keeps the fields that only another build has

	// Its process sets these as it exits.
	timers      []packedTimer
	hasTimeouts bool
}

// checkState returns how a type of state is encoded, which is nil if it encodes itself.
func checkState(pointer reflect.Type) (typ *codec.Type, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("its state %v cannot move to another node: %w", pointer, err)
		}
	}()
	if pointer.Implements(reflect.TypeFor[snapshotter]()) {
		if !pointer.Implements(reflect.TypeFor[restorer]()) {
			return nil, errors.New("it has Snapshot but no Restore: add that method")
		}
		return nil, nil
	}
	typ, err = codec.StateType(pointer)
	if err != nil {
		return nil, err
	}
	if field := typ.Table(); field != "" {
		return nil, fmt.Errorf("field %s: a place.Map needs an entity: use a plain map", field)
	}
	return typ, errors.Join(slices.Concat(typ.Unsaved(), typ.Lossy, typ.Unregistered())...)
}

// inheritState runs in the constructor. Its error also fails the start if the constructor ignores it.
func (t *attempt) inheritState(pointer reflect.Value) error {
	switch {
	case t.stateErr != nil:
	case !pointer.IsValid(), pointer.Kind() == reflect.Pointer && pointer.IsNil():
		t.stateErr = errors.New("its state is nil")
	case t.state == nil:
		t.state, t.stateErr = t.openState(pointer)
	case !t.state.pointer.Equal(pointer):
		t.stateErr = errors.New("it has inherited two values: call Inherit once, and with OnDemand or Singleton pass " +
			"it the state that the constructor returns")
	}
	return t.stateErr
}

// inheritsState reports whether the parcel has a state for this process. Only the start may call it.
func (t *attempt) inheritsState() bool { return t.inherited.state.Incarnation.is(t.incarnation) }

func (t *attempt) openState(pointer reflect.Value) (*movingState, error) {
	typ, err := checkState(pointer.Type())
	if err != nil {
		return nil, err
	}
	s := &movingState{pointer: pointer, typ: typ}
	if typ != nil {
		s.tracker = typ.New(pointer, nil)
	}
	if t.inheritsState() {
		if err := s.load(t.inherited.state); err != nil {
			t.stateRefused.Store(true)
			return nil, fmt.Errorf("state lost: this build cannot decode that of the previous process: %w", err)
		}
	}
	if s.tracker == nil {
		return s, nil
	}
	if err := s.tracker.Begin(); err != nil {
		return nil, fmt.Errorf("its state cannot move to another node: %w", err)
	}
	return s, nil
}

func (s *movingState) load(old packedState) (err error) {
	defer guard.Catch(&err, "Restore")
	r, restores := reflect.TypeAssert[restorer](s.pointer)
	hasFields := old.Version == 0 && codec.HasFields(old.Data)
	isSnapshot := s.tracker == nil || !hasFields
	switch {
	case restores && isSnapshot:
		return r.Restore(old.Version, bytes.Clone(old.Data))
	case !hasFields:
		return errors.New("a Snapshot method wrote it: give the state a Restore method that reads that")
	case restores:
		_, err = s.tracker.Load(old.Data, func(data []byte) error { return r.Restore(0, data) })
	default:
		_, err = s.tracker.Load(old.Data, nil)
	}
	return err
}

// pack encodes the state. dropped is why it lacks the fields that only another build has, or nil.
func (s *movingState) pack() (p packedState, dropped, err error) {
	defer guard.Catch(&err, "Snapshot")
	if s.tracker == nil {
		own, _ := reflect.TypeAssert[snapshotter](s.pointer)
		p.Version, p.Data, err = own.Snapshot()
		if err == nil && len(p.Data) > maxStateSize {
			err = fmt.Errorf("it has %d bytes, and the limit is %d", len(p.Data), maxStateSize)
		}
		return p, nil, err
	}
	target := codec.Target{Limit: maxStateSize}
	c, _, err := s.tracker.Capture(target, true)
	if errors.Is(err, codec.ErrAmbiguous) {
		dropped = err
		c, _, err = s.typ.New(s.pointer, nil).Capture(target, true)
	}
	return packedState{Data: c.Data}, dropped, err
}

// packState adds the state of a process that has moved to its parcel. That counts as one of the process's goroutines,
// so the key stays held meanwhile, and a marshaler that hangs does not stall the agent.
func (a *agent) packState(c *child, s *movingState) {
	t := c.attempt
	t.goroutines.Add(1)
	a.self.Go(func(context.Context) error {
		state, dropped, err := s.pack()
		state.Incarnation, state.Timers, state.HasTimeouts = t.incarnation, s.timers, s.hasTimeouts
		if err != nil {
			a.log.Error("state lost: it cannot be encoded", "key", t.key, "error", err)
		} else if dropped != nil {
			a.log.Error("fields of another build lost", "key", t.key, "error", dropped)
		}
		hooks.Do(a.self, func() {
			t.goroutines.Add(-1)
			a.markDirty(t.key)
			if err == nil && c.attempt == t && !c.abandoned { // otherwise the key has gone without it
				left := a.takeParcel(c)
				left.state = state
				a.keepParcel(c, left)
			}
		})
		return nil
	})
}
