// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

func TestNumbersRiseAcrossTenures(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		first := e.start(e.kind(0), 0)
		all := slices.Concat(first.add(entries("a", 2)...), first.add(entry("b", "b")))

		behind := e.kind(0)
		behind.Clock.SetOffset(-time.Hour)
		all = append(all, e.start(behind, 0).add(entry("a", "next"))...)
		for i := 1; i < len(all); i++ {
			if all[i].Seq <= all[i-1].Seq {
				t.Errorf("entry %d has number %s after %s", i, all[i].Seq, all[i-1].Seq)
			}
		}
	})
}

func TestStageAddsCutAfterEntriesOfDeletion(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(0), 0)
		expect(t, "entries of an empty commit", len(h.Stage(nil, "a", false)), 0)

		staged := h.Stage(entries("a", 1), "a", true)
		expect(t, "entries", len(staged), 2)
		cut := staged[1]
		expect(t, "log of the cut", cut.Log, "")
		expect(t, "key of the cut", cut.Key, "a")
		expect(t, "the cut hides the entry", cut.Seq > staged[0].Seq, true)
	})
}

func TestNilBookStagesNothing(t *testing.T) {
	var b *Book
	staged := b.Stage(nil, "a", true)
	b.Committed(staged)
	expect(t, "entries", len(staged), 0)
}

func TestKindWithoutLogsWritesNoCuts(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		k.Keep = nil
		h := e.start(k, 0)
		settle()
		expect(t, "Run has returned", h.returned.Load(), true)
		expect(t, "cuts", len(h.Stage(nil, "a", true)), 0)
	})
}

func TestKindWithoutLogsSweepsCutFromBeforeLoad(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		k.Keep = nil
		h := e.acquire(k, 0)
		h.deleteKey("a")
		expectList(t, "cuts before the load", h.cutKeys(), "a")
		close(h.ready)
		settle()
		expectList(t, "cuts", h.cutKeys())
	})
}

func TestUndeclaredLogIsKeptUntilItsKeyIsDeleted(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		old := e.start(e.kind(0), 0)
		old.add(entry("a", "a"))
		old.add(entry("b", "b"))

		k := e.kind(0)
		k.Keep = nil
		h := e.start(k, 0)
		settle()
		h.deleteKey("a")
		settle()
		expectList(t, "stored", h.stored(events), "b")
	})
}

func TestRunReturnsWhenTenureEnds(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(time.Hour)
		unreadable := e.acquire(k, 0)
		unreadable.faults.failScans.Store(true)
		close(unreadable.ready)
		holders := map[string]*holder{"loading": unreadable, "not ready": e.acquire(k, 1), "idle": e.start(k, 2)}
		settle()
		for state, h := range holders {
			expect(t, state+": Run has returned early", h.returned.Load(), false)
			h.lease.stop()
			pass(0)
			expect(t, state+": Run has returned", h.returned.Load(), true)
		}
	})
}

func TestEachLogHasItsRetention(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(10 * time.Second)
		k.Keep["audit"] = 0
		k.Keep["long"] = 30 * time.Second
		h := e.start(k, 0)
		settle() // the book is idle, so the commit has to wake it
		h.add(entry("a", "first"), inLog("audit", entry("a", "audit")), inLog("long", entry("a", "long")))
		pass(5 * time.Second)
		h.add(entry("b", "second"))

		pass(5*time.Second - time.Millisecond)
		expectList(t, "just before the retention", h.stored(events), "first", "second")
		settle()
		expectList(t, "after the retention of the first", h.stored(events), "second")
		pass(5 * time.Second)
		expectList(t, "after the retention of the second", h.stored(events))
		expectList(t, "longer retention", h.stored("long"), "long")
		pass(15 * time.Second)
		expectList(t, "after the longer retention", h.stored("long"))
		expectList(t, "unlimited retention", h.stored("audit"), "audit")
	})
}

func TestRetentionTrimsAllPagesOfInheritedLog(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		list := entries("a", 2*trimPage+10)
		for i := range list {
			list[i] = aged(list[i], 2*time.Hour)
		}
		e.start(e.kind(0), 0).add(append(list, entry("a", "recent"))...)

		h := e.start(e.kind(time.Hour), 0)
		settle()
		expectList(t, "stored", h.stored(events), "recent")
	})
}

func TestRetentionDoesNotPassOpenCommit(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(time.Second), 0)
		open := h.Stage(entries("slow", 1), "slow", false)
		h.add(entry("fast", "fast"))
		pass(5 * time.Second)
		expectList(t, "stored while the commit is open", h.stored(events), "fast")

		h.commit(open)
		settle()
		expectList(t, "stored", h.stored(events))
	})
}

func TestRetentionWaitsForCheckedClock(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(time.Second)
		now, _ := k.Clock.Read()
		k.Clock.Set(&wallclock.Setting{Snapshot: now})
		h := e.start(k, 0)
		h.add(entry("a", "a"))
		pass(2 * wallclock.Recheck)
		expectList(t, "stored while the clock is not checked", h.stored(events), "a")

		k.Clock.Set(&wallclock.Setting{Snapshot: now, Checked: true})
		pass(2 * wallclock.Recheck)
		expectList(t, "stored", h.stored(events))
	})
}

func TestRetentionWaitsForSlowestConsumerOfItsLog(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(time.Second)
		k.Keep["other"] = time.Second
		e.consume(k, "fast")
		resume := e.consume(k, "slow").stall(t)
		h := e.start(k, 0)
		h.add(aged(entry("a", "ancient"), 2*forgetConsumer), inLog("other", entry("a", "other")))
		pass(5 * time.Second)
		expectList(t, "stored while a consumer stalls", h.stored(events), "ancient")
		expectList(t, "the log without consumers", h.stored("other"))

		resume()
		settle()
		expectList(t, "stored", h.stored(events))
	})
}

func TestUndeclaredConsumerCountsForSevenDays(t *testing.T) {
	const warning = "log entries are deleted although a consumer has not had them"
	withEnv(t, func(t *testing.T, e *env) {
		earlier := e.kind(time.Second)
		e.consume(earlier, "removed")
		old := e.start(earlier, 0) // registers the consumer, although it gets no entry
		settle()
		old.lease.stop()

		k := e.kind(time.Second)
		h := e.start(k, 0)
		h.add(aged(entry("a", "a"), forgetConsumer-10*time.Second))
		pass(9 * time.Second)
		expectList(t, "stored within 7 days", h.stored(events), "a")
		expect(t, "early warnings", e.log.count(warning), 0)

		k.Clock.SetOffset(2 * time.Hour) // deletions may be an hour late
		pass(2 * time.Minute)
		expectList(t, "stored", h.stored(events))
		expect(t, "positions", len(h.storedPositions()), 0)

		h.add(entry("a", "b"))
		pass(5 * time.Second)
		expectList(t, "stored after the consumer is forgotten", h.stored(events))
		expect(t, "warnings", e.log.count(warning), 1)
	})
}

func TestCutDeletesOnlyEarlierEntriesOfItsKey(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		k.Keep["audit"] = 0
		h := e.acquire(k, 0)
		h.add(entry("a", "before"), inLog("audit", entry("a", "before")))
		h.add(entry("ab", "other key"))
		h.deleteKey("a")
		h.add(entry("a", "after"))

		close(h.ready)
		settle()
		expectList(t, "stored", h.stored(events), "other key", "after")
		expectList(t, "stored in the other log", h.stored("audit"))
		expectList(t, "cuts", h.cutKeys())
	})
}

func TestNextHolderSweepsAllPagesOfCuts(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		old := e.acquire(e.kind(0), 0)
		staged := old.Stage(entries("last", 1), "last", true)
		for i := range 256 { // a page of Shard.Cuts
			staged = append(staged, old.Stage(nil, fmt.Sprint(i), true)...)
		}
		old.commit(staged)

		h := e.start(e.kind(0), 0)
		settle()
		expectList(t, "stored", h.stored(events))
		expectList(t, "cuts", h.cutKeys())
	})
}

func TestCutWaitsForConsumer(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		c := e.consume(k, "mailer")
		c.onBatch(fail)
		h := e.start(k, 0)
		h.commit(h.Stage([]store.LogEntry{entry("a", "last words")}, "a", true))
		settle()
		expectList(t, "stored while the consumer fails", h.stored(events), "last words")
		expectList(t, "cuts while the consumer fails", h.cutKeys(), "a")

		c.onBatch(succeed)
		pass(5 * time.Second)
		expectList(t, "received", c.received(), "last words")
		expectList(t, "stored", h.stored(events))
		expectList(t, "cuts", h.cutKeys())
	})
}

func TestCleaningIsRetriedAfterFaults(t *testing.T) {
	for _, fault := range []string{"scans", "commits"} {
		for _, cause := range []string{"cut", "retention"} {
			t.Run(fault+" of "+cause, func(t *testing.T) {
				withEnv(t, func(t *testing.T, e *env) {
					k := e.kind(0)
					if cause == "retention" {
						k.Keep[events] = time.Millisecond
					}
					h := e.start(k, 0)
					settle()
					staged := h.Stage(entries("a", 3), "a", cause == "cut")
					must(t, h.shard.PutEntries(t.Context(), staged))
					failing := &h.faults.failScans
					if fault == "commits" {
						failing = &h.faults.failCommits
					}
					failing.Store(true)
					h.Committed(staged)
					settle()

					failing.Store(false)
					expect(t, "entries after the fault", len(h.stored(events)), 3)
					settle()
					expectList(t, "stored", h.stored(events))
					expectList(t, "cuts", h.cutKeys())
				})
			})
		}
	}
}
