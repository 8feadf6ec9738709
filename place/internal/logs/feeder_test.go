// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestConsumerGetsItsLogOnceAndInOrder(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		k.Keep["other"] = 0
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		h.add(entry("b", "1"), inLog("other", entry("b", "other")))
		h.add(entry("a", "")) // an entry without data is not one that is gone
		settle()
		last := h.add(entry("b", "3"))
		settle()

		expectList(t, "received", c.received(), "1", "", "3")
		expect(t, "stored position", h.storedPositions()[c.ID], last[0].Seq)
		expect(t, "lag", c.lag(), 0)
		expect(t, "commits under way", h.lease.work.Load(), 0)
	})
}

func TestConsumerDoesNotPassOpenCommit(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		h.add(entry("a", "before"))
		slow := h.Stage(entries("slow", 2), "slow", false)
		failed := h.Stage(entries("failed", 1), "failed", false)
		h.add(entry("a", "after"))
		settle()
		expectList(t, "received with two open commits", c.received(), "before")

		h.commit(slow)
		settle()
		expectList(t, "received with one open commit", c.received(), "before", "slow0", "slow1")

		h.Committed(failed)
		settle()
		expectList(t, "received", c.received(), "before", "slow0", "slow1", "after")
	})
}

func TestNextHolderContinuesAtStoredPosition(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		old := e.start(k, 0)
		old.add(entry("a", "recorded"))
		settle()
		old.add(entry("a", "unrecorded"))
		old.faults.failCommits.Store(true)
		settle()
		old.lease.stop()
		expect(t, "commits under way", old.lease.work.Load(), 0)

		h := e.acquire(k, 0)
		h.faults.failScans.Store(true)
		close(h.ready)
		h.add(entry("a", "new"))
		settle()
		expectList(t, "received before the positions are loaded", c.received(), "recorded", "unrecorded")

		h.faults.failScans.Store(false)
		settle()
		expectList(t, "received", c.received(), "recorded", "unrecorded", "unrecorded", "new")
	})
}

func TestNewConsumerBeginsAtOldestEntry(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		e.start(e.kind(0), 0).add(aged(entry("a", "expired"), time.Hour))
		k := e.kind(time.Second)
		c := e.consume(k, "new")
		e.start(k, 0)
		settle()
		expectList(t, "received", c.received(), "expired")
	})
}

func TestFailedBatchIsRetried(t *testing.T) {
	for name, handle := range map[string]func(context.Context) error{
		"error": fail,
		"panic": func(context.Context) error { panic("injected panic") },
		"goexit": func(context.Context) error {
			runtime.Goexit()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, e *env) {
				k := e.kind(0)
				c := e.consume(k, "failing")
				c.onBatch(handle)
				healthy := e.consume(k, "healthy")
				h := e.start(k, 0)
				h.add(aged(entry("a", "a"), time.Hour))

				pass(20 * time.Second) // the pauses double from 100 ms
				expect(t, "calls", c.callCount(), 8)
				expect(t, "warnings", e.log.count("consumer failed, retrying"), 4) // at 1, 2, 4 and 8 failures
				expect(t, "a panic is logged", e.log.count("consumer panicked") > 0, name != "error")
				expect(t, "stored position", h.storedPositions()[c.ID], "")
				expect(t, "the lag includes the age of the entry", c.lag() > time.Hour, true)
				expectList(t, "received by the other consumer", healthy.received(), "a")

				c.onBatch(succeed)
				pass(20 * time.Second)
				expectList(t, "received", c.received(), "a")
				expect(t, "statistics after a success", c.Stats(), Stats{})
			})
		})
	}
}

func TestBatchTimesOut(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "slow")
		c.onBatch(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		e.start(k, 0).add(entry("a", "a"))
		pass(batchTime + time.Second)
		expect(t, "failure", c.lastFailure(), "context deadline exceeded")

		c.onBatch(succeed)
		pass(slowFailure * batchTime)
		expectList(t, "received", c.received(), "a")
		expect(t, "errors", e.log.count("consumer did not return after its timeout"), 0)
	})
}

func TestStalledConsumerIsReportedAndNotCalledAgain(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "stalled")
		c.stall(t)
		e.start(k, 0).add(entry("a", "a"))
		pass(batchTime + cancelTime + 3*time.Second)
		expect(t, "failure", c.lastFailure(), "it did not return after its timeout")
		expect(t, "errors", e.log.count("consumer did not return after its timeout"), 1)
		expect(t, "calls", c.callCount(), 1)

		c.stop()
		pass(0)
		expect(t, "Run has returned", c.returned.Load(), true)
	})
}

func TestCommitDuringBatchIsNotMissed(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		resume := c.stall(t)
		h := e.start(k, 0)
		h.add(entry("a", "first"))
		settle()
		h.add(entry("a", "second"))
		resume()
		settle()
		expectList(t, "received", c.received(), "first", "second")
	})
}

func TestEndOfTenureCancelsBatch(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.onBatch(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		moving := e.start(k, 0)
		staying := e.start(k, 1)
		empty := e.start(k, 2)
		moving.add(entry("a", "moving"))
		staying.add(entry("b", "staying"))
		settle()
		c.onBatch(succeed)

		empty.lease.stop()
		pass(0)
		settle()
		expect(t, "calls after a shard without entries has moved", c.callCount(), 1)
		moving.lease.stop()
		pass(0)
		expect(t, "statistics after a canceled batch", c.Stats().Held == 0 && c.lastFailure() == "", true)
		settle()
		expectList(t, "received", c.received(), "staying")
	})
}

func TestNoBatchWithoutValidTenure(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		h.lease.expired.Store(true)
		h.add(entry("a", "a"))
		settle()
		expect(t, "calls", c.callCount(), 0)

		h.lease.expired.Store(false)
		settle()
		expectList(t, "received after a renewal", c.received(), "a")
	})
}

func TestPositionStaysIfTenureExpiresDuringBatch(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		resume := c.stall(t)
		h := e.start(k, 0)
		h.add(entry("a", "a"))
		settle()
		h.lease.expired.Store(true)
		resume()
		settle()
		expectList(t, "received", c.received(), "a")
		expect(t, "stored position", h.storedPositions()[c.ID], "")
	})
}

func TestShardThatIsAboutToMoveIsNotRead(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		h.add(entry("a", "a"))
		h.lease.pause()
		pass(batchLinger / 2)
		expect(t, "lag", c.lag(), 0)
		settle()
		expect(t, "calls", c.callCount(), 0)
	})
}

func TestPausedConsumerGetsNothing(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		paused, resume := context.WithCancel(t.Context())
		defer resume()
		k := e.kind(0)
		k.Scheduler.(*fakeScheduler).resumed = func(ctx context.Context) bool {
			<-paused.Done()
			return ctx.Err() == nil
		}
		c := e.consume(k, "mailer")
		e.start(k, 0).add(entry("a", "a"))
		settle()
		expect(t, "calls", c.callCount(), 0)
		expect(t, "the consumer lags", c.lag() > 0, true)

		resume()
		settle()
		expectList(t, "received", c.received(), "a")
	})
}

func TestUnreadableShardDoesNotFailBatchOfOthers(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		broken := e.start(k, 0)
		healthy := e.start(k, 1)
		settle()
		broken.faults.failScans.Store(true)
		broken.add(entry("a", "broken"))
		healthy.add(entry("b", "healthy"))
		pass(time.Second / 2)
		expectList(t, "received during the fault", c.received(), "healthy")
		expect(t, "failure", c.lastFailure(), "injected fault")

		broken.faults.failScans.Store(false)
		settle()
		expectList(t, "received", c.received(), "healthy", "broken")
		expect(t, "failure after the fault", c.lastFailure(), "")
	})
}

func TestBatchIsBoundedByCountOverAllShards(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		busy := e.start(k, 0)
		quiet := e.start(k, 1)
		busy.add(entries("a", 2*maxBatch)...)
		quiet.add(entry("b", "quiet"))
		settle()
		expectList(t, "sizes of the batches", c.batchSizes(), maxBatch/2+1, maxBatch, maxBatch/2)
	})
}

func TestBatchIsBoundedByBytes(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		h := e.start(k, 0)
		for range 5 {
			h.add(entry("a", strings.Repeat("x", maxBatchSize/4)))
		}
		settle()
		expectList(t, "sizes of the batches", c.batchSizes(), 4, 1)
	})
}

func TestShardsTakeTurns(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		f := k.AddFeeder(store.Consumer{Log: events, Name: "mailer"}, nil)
		for number := range shards {
			f.notify(e.acquire(k, number).Book, time.Now())
		}
		previous := f.next()
		for range 20 {
			pass(time.Millisecond) // turns are ordered by time
			current := f.next()
			expect(t, "shards in a batch", len(current), batchShards)
			books := map[*Book]bool{}
			for _, s := range slices.Concat(previous, current) {
				books[s.b] = true
			}
			expect(t, "shards in two consecutive batches", len(books), shards)
			previous = current
		}
	})
}

func TestFeederPausesWhileManyTenuresAreInvalid(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		var rounds atomic.Int64
		k := e.kind(0)
		k.Scheduler.(*fakeScheduler).resumed = func(ctx context.Context) bool { return rounds.Add(1) < 200 && ctx.Err() == nil } // ends a spin
		c := e.consume(k, "mailer")
		for number := range batchShards {
			e.start(k, number).lease.expired.Store(true)
		}
		pass(time.Second) // 20 pauses
		expect(t, "the feeder has made 200 rounds", c.returned.Load(), false)
	})
}

func TestUnreadableShardDoesNotDelayOthers(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		broken := e.start(k, 0)
		healthy := e.start(k, 1)
		settle()
		broken.faults.failScans.Store(true)
		broken.add(entry("a", "broken"))
		pass(time.Minute)
		healthy.add(entry("b", "healthy"))
		settle()
		expectList(t, "received", c.received(), "healthy")
	})
}
