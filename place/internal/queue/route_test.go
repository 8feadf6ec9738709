// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestRouteKeepsOrderWhenCommitsEndOutOfOrder(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		first := h.stage(post("first", "x"))
		h.add(post("second", "x"), post("third", "x"))
		expectList(t, "sent before the first commit ends", h.host.sent())

		first.end(succeeds)
		settle()
		expectList(t, "sent", h.host.sent(), "first", "second", "third")
		h.expectEmpty()
	})
}

func TestFailingPostBlocksOnlyItsRoute(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.host.onDeliver(reject)
		h.add(post("failing", "x"))
		h.host.onDeliver(h.accept)

		otherSender := post("other sender", "x")
		otherSender.From = kindName + ":b"
		otherKind := post("other kind", "x")
		otherKind.To = "others"
		urgent := post("urgent", "x")
		urgent.Urgent = true
		h.add(post("behind", "x"), post("other key", "y"), otherSender, otherKind, urgent)

		sent := slices.Sorted(slices.Values(h.host.sent()))
		expectList(t, "sent", sent, "failing", "other key", "other kind", "other sender", "urgent")
	})
}

func TestRetryWaitsAndKeepsItsTries(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.host.onDeliver(func(tries *Tries, p *Parcel) time.Duration {
			if p.ID == "first" && tries.Retries == 0 {
				tries.Retries++
				return time.Minute
			}
			return h.accept(tries, p)
		})
		h.add(post("first", "x"))
		h.add(post("second", "x"))
		expectList(t, "sent during the wait", h.host.sent(), "first")

		pass(time.Minute)
		expectList(t, "sent", h.host.sent(), "first", "first", "second")
		attempts := h.host.attempts()
		expect(t, "number of the retry", attempts[1].seq, attempts[0].seq)
		expect(t, "tries of the retry", attempts[1].tries, Tries{Retries: 1})
		expect(t, "tries of the next post", attempts[2].tries, Tries{})
	})
}

func TestFloorStaysUntilRowIsKnownToBeGone(t *testing.T) {
	eachFailure(t, func(t *testing.T, d *database, failure outcome) {
		h := d.start()
		h.faults.failMoves(failure)
		h.stage(post("first", "x")).end(succeeds)
		pass(100 * time.Millisecond) // the deletion has failed, and has not been retried
		h.add(post("second", "y"))
		h.add(post("third", "y"))

		expectList(t, "sent", h.host.sent(), "first", "second", "third")
		attempts := h.host.attempts()
		expect(t, "floor while the row may exist", attempts[1].floor, attempts[0].seq)
		expect(t, "floor afterwards", attempts[2].floor, attempts[2].seq)
		h.expectEmpty()
	})
}

func TestFloorIncludesStagedPosts(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		open := h.stage(post("staged", "x"))
		h.add(post("committed", "y"))
		expectList(t, "sent", h.host.sent(), "committed")
		expect(t, "floor", h.host.attempts()[0].floor, open.parcels[0].Seq())
	})
}

func TestDeliveriesAreBounded(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		stalled, resume := context.WithCancel(t.Context())
		defer resume()
		h.host.onDeliver(func(tries *Tries, p *Parcel) time.Duration {
			<-stalled.Done()
			return h.accept(tries, p)
		})
		var posts []store.Item
		for i := range maxDeliveries + 10 {
			posts = append(posts, post(fmt.Sprint(i), fmt.Sprint(i)))
		}
		h.add(posts...)
		expect(t, "deliveries under way", len(h.host.sent()), maxDeliveries)

		resume()
		settle()
		expect(t, "deliveries", len(h.host.sent()), len(posts))
		h.expectEmpty()
	})
}

func TestDeadPostUnblocksItsRoute(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.host.onDeliver(func(tries *Tries, p *Parcel) time.Duration {
			if p.ID != "poison" {
				return h.accept(tries, p)
			}
			h.Replace(p, p.Item, AsDead)
			return 0
		})
		h.add(post("poison", "x"), post("next", "x"))
		expectList(t, "sent", h.host.sent(), "poison", "next")
		expectList(t, "dead letters", idsOf(h.stored(deadRows)), "poison")
		h.expectEmpty()
	})
}
