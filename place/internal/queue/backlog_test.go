// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestFullLaneSpillsAndRefillsInOrder(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		all := jobs("a", 5*laneSize)
		h.add(all...)
		expectList(t, "offered", h.host.waiting(), idsOf(all[:laneSize])...)
		expect(t, "backlog rows", h.count(store.FirstBacklog), len(all)-laneSize)
		waiting, _ := h.jobCounts()
		expect(t, "waiting jobs", waiting, len(all))

		expectList(t, "jobs", h.runJobs(), idsOf(all)...)
		h.expectEmpty()

		h.stage(jobs("b", laneSize)...).end(succeeds)
		expect(t, "backlog rows after it has drained", h.count(store.FirstBacklog), 0)
	})
}

func TestLaneIsRefilledBelowHalf(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(jobs("a", 3*laneSize)...)
		h.Remove(h.take("a0000"))
		h.Remove(h.take("a0001"))
		settle()
		expectList(t, "offered at half", h.host.waiting(), "a0002", "a0003")

		h.add(job("newer", "a"))
		expectList(t, "offered after a newer job", h.host.waiting(), "a0002", "a0003")

		h.Remove(h.take("a0002"))
		settle()
		expectList(t, "offered below half", h.host.waiting(), "a0003", "a0004", "a0005", "a0006")
	})
}

func TestLaneIsBoundedByBytes(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		all := jobs("a", 3)
		for i := range all {
			all[i].Data = make([]byte, 1<<20)
		}
		h.add(all...)
		// One would fill the lane, but a type keeps more jobs in memory than it can run.
		expectList(t, "offered", h.host.waiting(), "a0000", "a0001")
		expectList(t, "jobs", h.runJobs(), idsOf(all)...)
	})
}

func TestBacklogDoesNotDelayOtherLanesOrQueues(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(jobs("a", 3*laneSize)...)
		h.host.takeAll()

		urgent := job("urgent", "a")
		urgent.Urgent = true
		otherType := job("other type", "a")
		otherType.Name = "print"
		ofTenant := job("tenant", "a")
		ofTenant.Tenant = "tenant"
		h.add(job("other sender", "b"), urgent, otherType, ofTenant)
		expectList(t, "offered", h.host.waiting(), "other sender", "urgent", "other type", "tenant")
	})
}

func TestRefillSkipsStalledLane(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(jobs("a", 2*Page)...)
		h.host.takeAll() // they never finish

		behind := jobs("b", 3*laneSize)
		h.add(behind...)
		expectList(t, "jobs", h.runJobs(), idsOf(behind)...)
	})
}

func TestLaneThatDrainsBehindCursorIsRefilled(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(slices.Concat(jobs("a", laneSize+1), jobs("b", laneSize+1))...)
		drain := func(sender string) {
			for _, item := range jobs(sender, laneSize) {
				h.Remove(h.take(item.ID))
			}
			settle()
		}
		resumeFirst := h.faults.stallRead(t)
		drain("b")
		resumeSecond := h.faults.stallRead(t)
		resumeFirst()
		settle() // the refill has skipped lane a, and scans for the rows after lane b

		drain("a")
		resumeSecond()
		settle()
		expectList(t, "offered", h.host.waiting(), "b0004", "a0004")
	})
}

func TestEachLaneGetsOneJobUpToTheLimit(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		bounds := jobBounds(laneSize, 1)
		var all []store.Item
		for sender := range 2 * bounds.limit.count {
			all = append(all, jobs(fmt.Sprintf("s%03d-", sender), 2)...)
		}
		h.add(all...)
		inMemory := len(h.host.waiting())
		refilled := inMemory - bounds.window.count
		if refilled < bounds.limit.count*7/8 || refilled > bounds.limit.count {
			t.Fatalf("%d jobs of the backlog are in memory, want up to %d and at least 7/8 of that", refilled, bounds.limit.count)
		}

		// The direct window and that of the backlog have two jobs of each lane. The other lanes have one.
		lanes := map[string]bool{}
		for _, item := range h.stored(store.FirstReady) {
			lanes[item.From] = true
		}
		expect(t, "lanes in memory", len(lanes), inMemory-bounds.window.count)

		ran := slices.Sorted(slices.Values(h.runJobs()))
		expectList(t, "jobs", ran, idsOf(all)...)
		h.expectEmpty()
	})
}

func TestInheritedBacklogIsCountedOnce(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		inherited := jobs("a", 4*Page+50) // counting takes two pages
		d.acquire().add(inherited...)

		d.limits.PerSender = len(inherited) + 1
		h := d.acquire()
		own := jobs("b", 3*laneSize)
		h.add(own...)
		h.serve()
		waiting, _ := h.jobCounts()
		expect(t, "waiting jobs", waiting, len(inherited)+len(own))
		must(t, h.Admits(job("", "a"), 0, false))
		expect(t, "a job beyond the limit is refused", h.Admits(job("", "a"), 1, false) != nil, true)
	})
}

func TestInheritedBacklogOfEachQueueRuns(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		all := slices.Concat(jobs("a", 2*laneSize), jobs("b", 2*laneSize), jobs("c", 2*laneSize))
		for i := range 2 * laneSize {
			all[i].Urgent = true
			all[i+2*laneSize].Name = jobType + "2"
		}
		d.acquire().add(all...)

		h := d.start()
		ran := slices.Sorted(slices.Values(h.runJobs()))
		expectList(t, "jobs", ran, idsOf(all)...)
		h.expectEmpty()
	})
}

func TestInheritedJobsGetTheirTenant(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		all := jobs("a", laneSize+1)
		d.acquire().add(all...)

		h := d.acquire()
		h.host.tenant = func(store.Item) string { return "tenant" }
		h.serve()
		for _, item := range all {
			p := h.take(item.ID)
			expect(t, "tenant of "+item.ID, p.Tenant, "tenant")
			h.Remove(p)
			settle()
		}
		h.expectEmpty()
	})
}

func TestRefillSurvivesFaults(t *testing.T) {
	eachFailure(t, func(t *testing.T, d *database, failure outcome) {
		const lane = Page / 4 // more than the first page of a refill
		d.limits.Lane = lane
		h := d.start()
		all := jobs("a", 3*lane)
		h.add(all...)

		h.faults.failReads(1 << 20)
		first := h.runJobs()
		expect(t, "jobs while reads fail", len(first), lane)

		h.faults.failMoves(failure)
		h.faults.failReads(0)
		settle()
		expectList(t, "other jobs", h.runJobs(), idsOf(all[lane:])...)
		h.expectEmpty()
	})
}

func TestSpillOfFailedCommitRunsOnlyIfStored(t *testing.T) {
	eachFailure(t, func(t *testing.T, d *database, failure outcome) {
		h := d.start()
		want := jobs("a", laneSize)
		h.add(want...)
		doubt := job("doubt", "a")
		h.stage(doubt).end(failure)
		if failure == replyLost {
			want = append(want, doubt)
		}
		expectList(t, "jobs", h.runJobs(), idsOf(want)...)
		h.expectEmpty()
	})
}

func TestDuePostsKeepOrderThroughBacklog(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.limits.PerSender = 4
		h := d.start()
		h.host.onDeliver(func(*Tries, *Parcel) time.Duration { return 5 * time.Second })
		var posts []store.Item
		for i := range 20 {
			posts = append(posts, delayed(post(fmt.Sprint(i), "x"), time.Second))
		}
		h.add(posts...)
		expect(t, "backlog rows", h.count(store.FirstBacklog), 16)
		due, _ := h.Posts()
		expect(t, "due posts", due, 20)

		h.host.onDeliver(h.accept)
		pass(10 * time.Second)
		expectList(t, "sent after the failed attempt", h.host.sent()[1:], idsOf(posts)...)
		h.expectEmpty()
	})
}

func TestPostsOfTurnNeverSpill(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.limits.PerSender = 2
		h := d.start()
		h.host.onDeliver(reject)
		h.add(post("1", "x"), post("2", "x"), post("3", "x"))
		expectList(t, "ready", idsOf(h.stored(store.FirstReady)), "1", "2", "3")
	})
}

func TestFullBacklogRefusesJobsOfItsType(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.acquire()
		full := h.queue(store.Queue{Job: jobType})
		full.stored = maxBacklog - 1
		must(t, h.Admits(job("", "a"), 0, false))

		full.stored++
		expect(t, "a job is refused", h.Admits(job("", "a"), 0, true) != nil, true)
		otherType := job("", "a")
		otherType.Name = "print"
		must(t, h.Admits(otherType, 0, false))
		must(t, h.Admits(post("", "x"), 0, false))
	})
}

func TestSpillThatCommitsDuringEmptyScanIsRefilled(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(jobs("a", laneSize)...)
		open := h.stage(job("spilled", "a")) // the lane is full

		resume := h.faults.stallRead(t)
		h.runJobs() // the refill scans the backlog, which is still empty
		open.end(succeeds)
		resume()
		pass(5 * time.Minute)
		expectList(t, "jobs", h.runJobs(), "spilled")
	})
}
