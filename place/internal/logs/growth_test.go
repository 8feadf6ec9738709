// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/budget"
)

func TestDeletionDoesNotReadBlockedCuts(t *testing.T) {
	var rows []int64
	for _, blocked := range []int{20, 200} {
		withEnv(t, func(t *testing.T, e *env) {
			k := e.kind(0)
			resume := e.consume(k, "mailer").stall(t)
			h := e.start(k, 0)
			for i := range blocked {
				key := fmt.Sprint(i)
				h.commit(h.Stage(entries(key, 1), key, true))
			}
			settle()
			before := h.faults.asked.Load()
			h.commit(h.Stage(entries("a", 1), "a", true))
			settle()
			rows = append(rows, h.faults.asked.Load()-before)

			resume()
			pass(30 * time.Second)
			expectList(t, "cuts", h.cutKeys())
			expectList(t, "stored", h.stored(events))
		})
	}
	expect(t, "rows read behind ten times the cuts", rows[1], rows[0])
}

func TestConsumerWithoutMemoryGetsOneShardAtATime(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(0)
		k.Memory = budget.New(1)
		c := e.consume(k, "mailer")
		first, second := e.start(k, 0), e.start(k, 1)
		first.add(entries("a", 3)...)
		second.add(entries("b", 3)...)
		settle()
		expectList(t, "batches", c.batchSizes(), 3, 3)
		expect(t, "bytes", k.Memory.Used(), 0)
	})
}

func TestFollowerWithoutMemoryHoldsOneEntry(t *testing.T) {
	pool := budget.New(1)
	l := newFollowed(t, 5)
	l.tail.Memory = pool.Open("windows")
	var got []string
	f := Follower{Read: l.read, Memory: pool.Open("followers"), Yield: func(e *Shared) (bool, error) {
		expect(t, "bytes", pool.Used(), e.Size())
		got = append(got, string(e.Data))
		return true, nil
	}}
	for range 2 {
		l.grow(5)
		l.advance()
		_, err := f.CatchUp(t.Context(), l.windows[len(l.windows)-1])
		must(t, err)
	}
	expectList(t, "yielded", got, dataOf(l.log)...)
}
