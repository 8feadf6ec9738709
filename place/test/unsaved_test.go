// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

type forgetful struct {
	Saved int
	forgetfulPart
	//lint:ignore U1000 it is there to be refused
	equipment

	seen   map[string]bool
	hits   atomic.Int64
	mailer *strings.Builder
}

type forgetfulPart struct {
	AlsoSaved int
	last      string
}

func newForgetful(context.Context, *banyan.Self) (*forgetful, error) {
	f := &forgetful{seen: map[string]bool{}, mailer: new(strings.Builder)}
	f.last = "nobody"
	f.hits.Add(1)
	return f, nil
}

// equipment has the unexported fields that a saved state may have.
type equipment struct {
	mu     sync.Mutex
	shared *sync.RWMutex
	now    func() time.Time
	done   chan struct{}
	cache  []int `place:"-"`
}

func newEquipment(context.Context, *banyan.Self) (*equipment, error) {
	return &equipment{mu: sync.Mutex{}, shared: new(sync.RWMutex), now: time.Now, done: make(chan struct{}), cache: []int{1}}, nil
}

func TestUnexportedFieldIsRefusedAtStart(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		for _, placed := range []place.Placed{
			place.Entities("kind", newForgetful, place.Shards(1)),
			place.Entities("kind", newForgetful, place.Shards(1), place.SavedOnMove()),
			place.Singleton("single", newForgetful),
			place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("child", newForgetful), place.Saved())),
		} {
			err := s.Update(0, placed)
			expectError(t, err, "field seen: it is unexported", "field hits:", "field mailer:", "field forgetfulPart.last:", `place:"-"`)
			if strings.Contains(fmt.Sprint(err), "equipment") {
				t.Errorf("a function, channel, lock or tagged field is refused: %v", err)
			}
		}
		must(t, s.Update(0, place.Entities("kind", newForgetful, place.Shards(1), place.Unsaved())))
	})
}

func TestStateWithNothingToSaveNeedsNoOption(t *testing.T) {
	banyan.RegisterCall[handle[equipment]]("%handle")
	banyan.RegisterCall[handle[struct{}]]("%handle")
	equipped := place.Entities("equipped", newEquipment, place.Shards(1))
	empty := place.Singleton("empty", zeroState[struct{}])
	withShop(t, 1, func(s *shop) {
		for range 2 {
			must(t, turnOf(s.On(0), empty, func(*struct{}, *banyan.Self) error { return nil }))
			must(t, turnOf(s.On(0), equipped.Of("ann"), func(e *equipment, _ *banyan.Self) error {
				if len(e.cache) != 1 {
					return fmt.Errorf("the cache is %v, and not the constructor's", e.cache)
				}
				e.cache = nil
				return nil
			}))
			must(t, s.Restart(0))
		}
	}, equipped, empty)
}

type halfExported struct {
	Cents  int
	coupon string
}

func (m halfExported) Cast(p *purse, _ *banyan.Self) error { return logLine(m.coupon).Cast(p, nil) }

func TestStoredValuesWithUnexportedFieldsAreRefused(t *testing.T) {
	panicOf := func(f func()) (err error) {
		defer func() { err = fmt.Errorf("%v", recover()) }()
		f()
		return nil
	}
	expectError(t, panicOf(func() {
		place.Jobs("half", func(context.Context, halfExported) error { return nil })
	}), "field coupon")

	banyan.RegisterCast[halfExported]("%half_exported")
	purses := place.Entities("purse", newPurse, place.Shards(1))
	withShop(t, 1, func(s *shop) {
		expectError(t, place.Post(s.On(0), purses.Of("ann"), halfExported{5, "welcome"}), "field coupon")
		logged := place.Entities("logged", newPurse, place.Shards(1), place.Log[halfExported]("history"))
		expectError(t, s.Update(0, logged), "field coupon")
	}, purses)
}
