// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestPutBackWaitsForSweepAndKeepsNumbers(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		saved := h.add(entries("a", 2)...)
		h.add(entry("b", "b"))
		h.deleteKey("a")

		undeclared := inLog("undeclared", saved[0])
		for range 2 { // the caller may retry
			must(t, h.PutBack(t.Context(), "a", append(saved, undeclared)))
			settle()
			expectList(t, "stored", h.stored(events), "a0", "a1", "b")
		}
		expectList(t, "stored in the undeclared log", h.stored("undeclared"))
		expectList(t, "received", c.received(), "a0", "a1", "b")
	})
}

func TestPutBackStoresUnderGivenKey(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(0), 0)
		saved := h.add(entry("a", "a"))
		h.deleteKey("a")
		settle()
		saved[0].Key = ""
		must(t, h.PutBack(t.Context(), "a", saved))

		has, err := h.shard.HasUncutEntries(t.Context(), "a")
		must(t, err)
		expect(t, "the key has entries", has, true)
	})
}

func TestPutBackRefusesNumbersThatShardHasNotReached(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(0), 0)
		list := entries("a", 2)
		list[0].Seq = store.NewSeq(0, 1)
		list[1].Seq = store.NewSeq(e.token+1, 1)
		expect(t, "error", h.PutBack(t.Context(), "a", list), ErrForeign)
		expectList(t, "stored", h.stored(events))
	})
}

func TestPutBackFailsWhileConsumerHoldsCut(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		e.consume(k, "mailer").stall(t)
		h := e.start(k, 0)
		saved := h.add(entry("a", "a"))
		h.deleteKey("a")
		expect(t, "error", h.PutBack(t.Context(), "a", saved), errNotSwept)

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := h.PutBack(ctx, "a", saved); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("PutBack with a short deadline: got %v, want the error of its context", err)
		}
	})
}

func TestPutBackReturnsErrorsOfStore(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(0), 0)
		saved := h.add(entry("a", "a"))
		h.faults.failCommits.Store(true)
		expect(t, "error of the commit", h.PutBack(t.Context(), "a", saved), errInjected)
		h.faults.failCommits.Store(false)
		h.faults.failScans.Store(true)
		expect(t, "error of the scan", h.PutBack(t.Context(), "a", saved), errInjected)
	})
}

func TestRetentionFindsEntriesThatWerePutBack(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(time.Second), 0)
		saved := h.add(entry("a", "a"))
		h.add(entry("b", "b"))
		settle()
		expectList(t, "stored before PutBack", h.stored(events))

		must(t, h.PutBack(t.Context(), "a", saved))
		settle()
		expectList(t, "stored", h.stored(events))
	})
}

func TestEntryThatIsPutBackExpiresWithNewConsumer(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		old := e.start(e.kind(time.Second), 0)
		saved := old.add(entry("a", "a"))
		old.deleteKey("a")
		settle()
		old.lease.stop()

		k := e.kind(time.Second)
		e.consume(k, "new")
		h := e.start(k, 0)
		settle()
		must(t, h.PutBack(t.Context(), "a", saved))
		pass(5 * time.Minute)
		expectList(t, "stored", h.stored(events))
	})
}
