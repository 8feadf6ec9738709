// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"testing"

	"github.com/banyan-go/banyan/pubsub"
)

type basket struct {
	Items []int
	Tags  map[string]string
}

var (
	baskets  = pubsub.NewTopics[basket]("baskets")
	shoppers = pubsub.NewPresence[basket]("shoppers")
)

func newBasket(i int) basket { return basket{[]int{i}, map[string]string{"a": "b"}} }

// spoil checks that b is still as it was sent, and then changes it.
func spoil(t *testing.T, b basket, i int) {
	t.Helper()
	if b.Items[0] != i || b.Tags["a"] != "b" {
		t.Fatalf("basket %d is %v", i, b)
	}
	b.Items[0], b.Tags["a"] = -1, "changed"
}

// A message is decoded once, unless it has become old.
func TestEachReaderOwnsItsCopy(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		const messages = 300
		var subscriptions []*pubsub.Subscription[basket]
		for range 3 {
			s, err := baskets.Subscribe(w.On(1), "room")
			check(t, err)
			subscriptions = append(subscriptions, s)
		}
		for i := range messages {
			check(t, baskets.Publish(w.On(2), "room", newBasket(i)))
		}
		_, err := shoppers.Join(w.On(2), "room", "ann", newBasket(7))
		check(t, err)
		settle()
		for _, s := range subscriptions {
			i := 0
			for b, err := range s.All() {
				check(t, err)
				spoil(t, b, i)
				i++
				if i == messages {
					break
				}
			}
			members, err := shoppers.List(w.On(1), "room")
			check(t, err)
			spoil(t, members[0].Meta, 7)
		}
	})
}
