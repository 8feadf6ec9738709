// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

const smallBudget = 512 << 10

func bodyOf(id string) []byte { return bytes.Repeat([]byte(id), 2<<10/len(id)) }

// largeJobs returns some jobs for each of a number of senders.
func largeJobs(senders, each int) (list []store.Item) {
	for sender := range senders {
		list = append(list, jobs(fmt.Sprintf("s%03d-", sender), each)...)
	}
	for i := range list {
		list[i].Data = bodyOf(list[i].ID)
	}
	return list
}

func TestBacklogStaysWithinBudget(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		withDatabase(t, func(t *testing.T, d *database) {
			d.limits.Lane = 0
			if !inherited {
				d.memory = smallBudget
			}
			all := largeJobs(300, 3)
			h := d.start()
			h.add(all...)
			if inherited {
				h.Stop()
				expect(t, "bytes after Stop", h.cfg.Memory.Used(), 0)
				d.memory = smallBudget
				h = d.start()
			}
			waiting, _ := h.jobCounts()
			expect(t, "waiting jobs", waiting, len(all))

			other := job("other type", "a")
			other.Name = "print"
			h.add(other)
			h.Remove(h.take(other.ID))

			var ran []string
			for offered := h.host.takeAll(); len(offered) > 0; offered = h.host.takeAll() {
				held := 0
				for _, p := range offered {
					held += parcelOverhead + p.Size()
					must(t, h.ReadBody(p))
					expect(t, "body", string(p.Data), string(bodyOf(p.ID)))
					ran = append(ran, p.ID)
					h.Remove(p)
				}
				expect(t, "the jobs in memory fit the budget", held <= smallBudget, true)
				settle()
			}
			slices.Sort(ran)
			expectList(t, "jobs", ran, idsOf(all)...)
			h.expectEmpty()
		})
	}
}

func TestStalledTenantsLeaveMemoryForAnother(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.limits.Lane = 0
		d.memory = smallBudget
		h := d.start()
		h.add(largeJobs(20, 50)...)
		h.host.takeAll() // they never finish
		late := jobs("z", 20)
		h.add(late...)
		ran := slices.DeleteFunc(h.runJobs(), func(id string) bool { return id[0] != 'z' })
		expectList(t, "jobs", ran, idsOf(late)...)
	})
}

func TestRefillNoticesMemoryOfOtherShards(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		others := h.cfg.Memory.Open("others")
		others.Add(d.memory)
		h.add(largeJobs(3*minItems, 1)...)
		expect(t, "jobs without memory", len(h.host.waiting()), minItems)
		others.Close()
		settle()
		expect(t, "jobs with memory", len(h.host.waiting()), 3*minItems)
	})
}

func TestPostsKeepTheirBodiesOnDiskUntilRefused(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.memory = smallBudget
		h := d.acquire()
		var ids []string
		for h.Admits(post("", "x"), 0, false) == nil {
			item := post(fmt.Sprint(len(ids)), "x")
			item.Data = bodyOf(item.ID)
			ids = append(ids, item.ID)
			h.stage(item).end(succeeds)
		}
		expect(t, "the posts fit the budget", h.cfg.Memory.Used() <= smallBudget, true)
		expect(t, "they would with their bodies", len(ids)*(3<<10) <= smallBudget, false)
		must(t, h.Admits(post("", "x"), 0, true))

		h.host.onDeliver(func(tries *Tries, p *Parcel) time.Duration {
			release, err := h.BorrowBody(p, tries)
			if err != nil || !bytes.Equal(p.Data, bodyOf(p.ID)) {
				t.Errorf("post %s has %d bytes: %v", p.ID, len(p.Data), err)
				return time.Hour
			}
			defer release()
			return h.accept(tries, p)
		})
		h.serve()
		expectList(t, "sent", h.host.sent(), ids...)
		h.expectEmpty()
	})
}

func TestRefillOfALaneDoesNotReadTheOthers(t *testing.T) {
	var rows []int64
	for _, lanes := range []int{30, 300} {
		withDatabase(t, func(t *testing.T, d *database) {
			d.limits.Lane = 32
			h := d.start()
			for sender := range lanes {
				h.stage(jobs(fmt.Sprintf("s%03d-", sender), 10)...).end(succeeds)
			}
			settle()
			h.add(jobs("t", 3)...)
			before := h.faults.scanned.Load()
			h.Remove(h.take("t0000"))
			settle()
			h.take("t0001")
			rows = append(rows, h.faults.scanned.Load()-before)
		})
	}
	expect(t, "rows read next to ten times the lanes", rows[1], rows[0])
}

func TestLanesTakeTurnsWithoutMemory(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.limits.Lane = 0
		d.memory = 1
		h := d.start()
		h.add(jobs("a", 100)...)
		h.host.takeAll() // they never finish
		h.add(jobs("b", 10)...)
		expectList(t, "jobs", h.runJobs(), idsOf(jobs("b", 10))...)
	})
}

func TestStalledReceiverLeavesMemoryForOthers(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.memory = smallBudget
		h := d.start()
		h.host.onDeliver(reject)
		for h.Admits(post("", "stalled"), 0, false) == nil {
			h.stage(post("stalled", "stalled")).end(succeeds)
		}
		must(t, h.Admits(post("", "x"), 0, false))
		h.add(slices.Repeat([]store.Item{delayed(post("due", "stalled"), time.Second)}, 20)...)
		h.add(delayed(post("healthy", "x"), time.Second))
		expectList(t, "sent", h.host.sent(), "stalled", "healthy")
	})
}

func TestSlowJobDoesNotStallItsLaneWithoutMemory(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		d.limits.Lane = 0
		d.memory = 1
		h := d.start()
		all := jobs("a", 20)
		h.add(all[0])
		h.take(all[0].ID) // it never finishes
		h.add(all[1:]...)
		expectList(t, "jobs", h.runJobs(), idsOf(all[1:])...)
	})
}
