// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

func TestFailingEntryHoldsUpOnlyItsKey(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(time.Minute)
		c := e.consume(k, "mailer")
		c.failOn("a1", errInjected)
		h := e.start(k, 0)
		h.add(entries("b", 500)...)
		held := h.add(entries("a", 300)...)
		h.add(entry("b", "later"))
		pass(10 * time.Second)
		expectList(t, "received", c.received(), append(dataOf(entries("b", 500)), "a0", "later")...)
		expect(t, "keys held", c.Stats().Held, 1)
		expect(t, "the position for earlier releases", h.storedPositions()[c.ID], held[0].Seq)
		expectList(t, "letters", h.letters())

		pass(20 * time.Minute)
		expectList(t, "letters after many attempts", h.letters(), "a: injected fault")
		expectList(t, "entries that have not expired", h.stored(events), dataOf(held[1:])...)

		h.lease.stop()
		h = e.start(k, 0)
		h.add(entry("a", "last"))
		c.failOn("a1", nil)
		pass(5 * time.Minute)
		expectList(t, "received at last", c.received()[502:], append(dataOf(held[1:]), "last")...)
		expect(t, "statistics", c.Stats(), Stats{})
		expectList(t, "letters at last", h.letters())
		expectList(t, "entries at last", h.stored(events))
	})
}

func TestSlowConsumerGetsSmallerBatches(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		delivered := 0
		f := k.AddFeeder(store.Consumer{Log: events, Name: "slow"}, func(ctx context.Context, batch []store.LogEntry) error {
			select {
			case <-time.After(time.Duration(len(batch)) * time.Second):
				delivered += len(batch)
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		e.work.Go(func() { f.Run(t.Context()) })
		e.start(k, 0).add(entries("a", 1200)...)
		pass(1200*time.Second + 6*batchTime)
		expect(t, "delivered", delivered, 1200)
	})
}

func TestOperatorResolvesDeadEntry(t *testing.T) {
	for _, skip := range []bool{false, true} {
		withEnv(t, func(t *testing.T, e *env) {
			k := e.kind(0)
			c := e.consume(k, "mailer")
			c.failOn("a0", errPermanent)
			h := e.start(k, 0)
			list := h.add(entries("a", 2)...)
			h.deleteKey("a")
			settle()
			c.failOn("a0", nil)
			h.lease.stop()
			h = e.start(k, 0)
			pass(time.Hour)
			expectList(t, "received", c.received())
			expectList(t, "letters", h.letters(), "a: permanent")

			must(t, h.Resolve(c.ID, "a", list[1].Seq, true)) // it is not the one that has failed
			for range 2 {
				must(t, h.Resolve(c.ID, "a", list[0].Seq, skip))
			}
			settle()
			if skip {
				list = list[1:]
			}
			expectList(t, "received at last", c.received(), dataOf(list)...)
			expectList(t, "letters at last", h.letters())
			expectList(t, "entries of the deleted key", h.stored(events))
		})
	}
}

func TestEntryThatKillsNodesIsSetAside(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		var received []string
		deaths := 0
		for first := true; ; first = false {
			k := e.kind(0)
			life, kill := context.WithCancel(t.Context())
			var h *holder
			f := k.AddFeeder(store.Consumer{Log: events, Name: "mailer"}, func(_ context.Context, batch []store.LogEntry) error {
				if !slices.Contains(dataOf(batch), "poison") {
					received = append(received, dataOf(batch)...)
					return nil
				}
				h.faults.failCommits.Store(true)
				h.lease.stop()
				kill()
				return errInjected
			})
			h = e.start(k, 0)
			if first {
				h.add(entry("a", "before"), entry("b", "poison"), entry("b", "behind"), entry("c", "other"))
			}
			e.work.Go(func() { f.Run(life) })
			settle()
			if deaths >= 3 { // while the poison waits
				expectList(t, "received", received, "before", "other")
			}
			select {
			case <-life.Done():
			case <-time.After(9 * time.Minute):
			}
			settle()
			if life.Err() == nil || deaths == 10 {
				expectList(t, "letters", h.letters(), "b: "+retry.Crash.Text)
				break
			}
			deaths++
		}
		expect(t, "deaths", deaths, 5)
		expectList(t, "received", received, "before", "other")
	})
}

func TestMoveDuringBatchIsNoDeath(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		e.start(e.kind(0), 0).add(entries("a", 2)...)
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.onBatch(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		for range 5 {
			h := e.start(k, 0)
			settle()
			h.lease.pause()
			settle()
			expect(t, "work that the move waits for", h.lease.work.Load(), 0)
			h.lease.stop()
		}
		c.onBatch(succeed)
		e.start(k, 0)
		settle()
		expectList(t, "sizes of the batches", c.batchSizes(), 2)
	})
}

func TestEntryIsNotPassedWithoutDurableHold(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.failOn("a", errInjected)
		h := e.start(k, 0)
		h.add(entry("a", "a"), entry("b", "b"))
		h.faults.failCommits.Store(true)
		settle()
		expectList(t, "received", c.received())

		h.lease.stop()
		c.failOn("a", nil)
		e.start(k, 0)
		pass(time.Minute)
		expectList(t, "received by the next holder", c.received(), "a", "b")
	})
}

func TestOutageSetsLimitedKeysAside(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.onBatch(func(context.Context) error { return errPermanent })
		h := e.start(k, 0)
		var list []store.LogEntry
		for i := range maxHolds + 5 {
			list = append(list, entry(fmt.Sprint(i), "data"))
		}
		h.add(list...)
		pass(time.Minute)
		expect(t, "keys held", c.Stats().Held, maxHolds)
		c.onBatch(succeed)
		pass(time.Minute)
		expect(t, "received", len(c.received()), 5)
	})
}

func TestRetryAfterPausesConsumer(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.failOn("a0", errLater)
		e.start(k, 0).add(entries("a", 10)...)
		pass(laterPause / 2)
		expect(t, "calls", c.callCount(), 1)
		c.failOn("a0", nil)
		pass(laterPause)
		expectList(t, "sizes of the batches", c.batchSizes(), 10)
	})
}

// An earlier release writes only the floor, and knows no holds.
func TestHoldThatEarlierReleaseHasPassedIsReleased(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.failOn("a0", errPermanent)
		h := e.start(k, 0)
		list := h.add(entries("a", 3)...)
		settle()
		var rows store.ConsumerRows
		rows.SetBookmark(c.ID, store.Bookmark{Progress: store.Progress{After: list[1].Seq}, Floor: list[1].Seq})
		h.shard.SaveConsumers(rows, true, func(error) {})
		settle()
		h.lease.stop()

		h = e.start(k, 0)
		settle()
		expectList(t, "received", c.received(), "a2")
		expectList(t, "letters", h.letters())
		expect(t, "statistics", c.Stats(), Stats{})
	})
}

func TestRefusedReleaseIsRepeated(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.failOn("a0", errInjected)
		h := e.start(k, 0)
		h.add(entries("a", 1)...)
		settle()
		h.faults.failCommits.Store(true)
		c.failOn("a0", nil)
		pass(time.Minute)
		expect(t, "keys held", c.Stats().Held, 0)
		h.faults.failCommits.Store(false)
		pass(time.Minute)
		stored, err := h.shard.HeldKeys(t.Context())
		must(t, err)
		expect(t, "stored holds", len(stored), 0)
	})
}
