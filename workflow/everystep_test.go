// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// agency books a trip that cannot be paid for, so each booking must be undone. Like a real provider, it applies each
// idempotency key once.
type agency struct {
	mu       sync.Mutex
	effects  []string
	attempts map[string]int // by idempotency key
}

func (a *agency) book(ctx context.Context, what string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := workflow.StepID(ctx)
	a.attempts[id]++
	if a.attempts[id] == 1 {
		a.effects = append(a.effects, what)
	}
	return what, nil
}

func (a *agency) cancel(ctx context.Context, what, _ string, _ *string) error {
	_, err := a.book(ctx, "-"+what)
	return err
}

// build returns a build whose workflow begins with the given steps.
func (a *agency) build(first ...string) []any {
	hotel := workflow.Define("hotel", func(r *workflow.Run, what string) (string, error) {
		return workflow.Step(r, "book", a.book, what)
	})
	return []any{servicetest.FewShards(), wallets, hotel, workflow.Define("trip", func(r *workflow.Run, _ int) (price int, _ error) {
		for _, name := range first {
			r.Has(name) // old runs take a step that is new to them
			var opts []workflow.StepOption
			if name == "flight" {
				opts = append(opts, workflow.Undo(a.cancel))
			}
			if _, err := workflow.Step(r, name, a.book, name, opts...); err != nil {
				return 0, err
			}
		}
		r.Has("fax") // and continue without one that has been removed
		r.Has("flight")
		ann := wallets.Of("ann")
		err := workflow.Parallel(r, func(r *workflow.Run) error {
			_, err := workflow.Child(r, "hotel", hotel, "hotel", workflow.Undo(a.cancel))
			return err
		}, func(r *workflow.Run) (err error) {
			_, err = workflow.Call(r, "bonus", ann, add{10}, workflow.UndoCall(ann, add{-3}))
			if err == nil {
				price, err = workflow.Await(r, number, 0)
			}
			return err
		})
		if err != nil {
			return 0, err
		}
		return 0, fmt.Errorf("cannot pay %d", price)
	})}
}

// trips only starts runs; the nodes have their own declarations.
var trips = workflow.Define("trip", func(*workflow.Run, int) (int, error) { panic("not declared") })

func (a *agency) scenario(c *servicetest.Cluster) {
	a.effects, a.attempts = nil, map[string]int{}
	for i := 0; i < 10 && trips.Start(c.On(0), "t", 0) != nil; i++ {
		c.Pass(time.Second)
	}
	c.Pass(time.Second)
	for i := 0; i < 10 && number.Send(c.On(0), trips.Of("t"), 42, place.Once("price")) != nil; i++ {
		c.Pass(time.Second)
	}
}

// check returns a check that the trip was undone, with effects that match a pattern.
func (a *agency) check(pattern string) func(*servicetest.Cluster) error {
	return func(c *servicetest.Cluster) error {
		info, getErr := trips.Of("t").Get(c.On(0))
		cents, err := banyan.Call(c.On(0), wallets.Of("ann"), add{})
		a.mu.Lock()
		defer a.mu.Unlock()
		effects, repeats := strings.Join(a.effects, " "), 0
		for _, n := range a.attempts {
			repeats += n - 1 // only the step that was interrupted may be repeated
		}
		if info.Status != workflow.Failed || info.Error != "cannot pay 42" || cents != 7 || repeats > 1 ||
			!regexp.MustCompile("^("+pattern+")$").MatchString(effects) {
			return errors.Join(getErr, err, fmt.Errorf("effects %q, %d repeats, %d cents; %s, error %q, problem %q: %+v",
				effects, repeats, cents, info.Status, info.Error, info.Problem, info.Steps))
		}
		return nil
	}
}

func TestCrashAtEveryStep(t *testing.T) {
	needs.Time(t)
	var trip agency
	servicetest.EveryCrash(t, trip.scenario, trip.check("quote flight hotel -hotel -flight"), trip.build("quote", "flight")...)
}

func TestDeployAtEveryStep(t *testing.T) {
	needs.Time(t)
	var trip agency
	current, next := trip.build("fax", "quote", "flight"), trip.build("flight", "visa", "quote")
	// The order shows how far the current build got.
	check := trip.check("((fax )?flight visa quote hotel|fax quote flight (visa hotel|hotel visa|hotel)) -hotel -flight")
	servicetest.EveryDeploy(t, trip.scenario, check, current, next)
}

// The next build works for new runs and for finished ones, but cannot undo a flight.
func TestEveryDeployFindsRemovedUndo(t *testing.T) {
	needs.Time(t)
	expectFailure(t, func() {
		var trip agency
		check := trip.check("hotel -hotel|flight hotel -hotel -flight")
		servicetest.EveryDeploy(t, trip.scenario, check, trip.build("flight"), trip.build())
	}, "must be undone", "<- DEPLOY", "BANYAN_CRASH=")
}

// The check accepts anything, as that of a user might.
func TestEveryDeployFindsRenamedStep(t *testing.T) {
	needs.Time(t)
	expectFailure(t, func() {
		var trip agency
		build := func(name string) []any {
			return []any{servicetest.FewShards(), workflow.Define("trip", func(r *workflow.Run, _ int) (int, error) {
				r.Has(name) // a check that is ignored keeps the run from being parked
				if _, err := workflow.Step(r, name, trip.book, "flight"); err != nil {
					return 0, err
				}
				return workflow.Await(r, number, 0)
			})}
		}
		servicetest.EveryDeploy(t, trip.scenario, func(*servicetest.Cluster) error { return nil }, build("charge"), build("pay"))
	}, `dropped step "charge"`, `repeated it as "pay"`, "BANYAN_CRASH=")
}
