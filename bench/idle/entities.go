// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

const (
	day              = 24 * time.Hour
	callTimeout      = 2 * time.Minute
	progressInterval = 10 * time.Second
	sampleSize       = 100
)

// account is the state of an entity.
type account struct {
	Open      bool
	Reminders int // pending
}

type accounts = *place.Kind[*account]

func declareAccounts(idleTimeout time.Duration) accounts {
	banyan.RegisterCall[open]("open")
	banyan.RegisterCall[pending]("pending")
	place.RegisterReminder[expire]("expire")
	newAccount := func(context.Context, *banyan.Self) (*account, error) { return &account{}, nil }
	return place.Entities("account", newAccount, place.Transactional(), place.Idle(idleTimeout))
}

// open initializes an account and sets its reminders, which are due at random times between one and two days from now.
type open struct{ Reminders int }

func (m open) Call(a *account, self *banyan.Self) (int, error) {
	for i := range m.Reminders {
		if err := place.Remind(self, strconv.Itoa(i), time.Now().Add(randomDelay()), expire{}); err != nil {
			return 0, err
		}
	}
	a.Open, a.Reminders = true, m.Reminders
	return a.Reminders, nil
}

func randomDelay() time.Duration { return day + rand.N(day) }

// pending returns the number of reminders that have not fired.
type pending struct{}

func (pending) Call(a *account, _ *banyan.Self) (int, error) {
	if !a.Open {
		return 0, errors.New("the saved state is missing")
	}
	return a.Reminders, nil
}

// expire is the reminder.
type expire struct{}

func (expire) Cast(a *account, _ *banyan.Self) error {
	a.Reminders--
	return nil
}

// remindersOf returns the share of the reminders that entity i gets.
func (t task) remindersOf(i int) int { return (t.Reminders + i) / t.Entities }

// fill creates the entities of a task.
func fill(ctx context.Context, kind accounts, t task) error {
	return createAll(ctx, "entity", t.Entities, t.Callers, func(ctx context.Context, i int) error {
		_, err := banyan.Call(ctx, kind.Of(strconv.Itoa(i)), open{t.remindersOf(i)}, banyan.Timeout(callTimeout))
		return err
	})
}

// createAll calls create concurrently for 0 to n-1, and prints the progress. It stops at the first error.
func createAll(ctx context.Context, what string, n, callers int, create func(context.Context, int) error) error {
	start := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(progressInterval):
				fmt.Fprintf(os.Stderr, "  creating %s %d of %d\n", what, min(int(next.Load()), n), n)
			}
		}
	}()
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for ctx.Err() == nil {
				i := int(next.Add(1) - 1)
				if i >= n {
					return
				}
				if err := create(ctx, i); err != nil {
					cancel(fmt.Errorf("create %s %d: %w", what, i, err))
				}
			}
		})
	}
	wg.Wait()
	if n > 0 && ctx.Err() == nil {
		fmt.Fprintf(os.Stderr, "  created %.0f per second\n", float64(n)/time.Since(start).Seconds())
	}
	return context.Cause(ctx)
}

// checkSample checks that a sample of the entities have their saved state, and that none of their reminders has fired.
func checkSample(ctx context.Context, kind accounts, t task) error {
	for i := 0; i < t.Entities; i += max(t.Entities/sampleSize, 1) {
		got, err := banyan.Call(ctx, kind.Of(strconv.Itoa(i)), pending{}, banyan.Timeout(callTimeout))
		if err != nil {
			return fmt.Errorf("check entity %d: %w", i, err)
		}
		if want := t.remindersOf(i); got != want {
			return fmt.Errorf("entity %d has %d pending reminders, want %d", i, got, want)
		}
	}
	return nil
}
