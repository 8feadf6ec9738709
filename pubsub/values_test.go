// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/renamed"
	"github.com/banyan-go/banyan/pubsub"
)

type document struct {
	JSON     map[string]any
	Tags     []string
	Optional []int `etf:",omitempty"`
	At, Zero time.Time
}

func TestMessagesAreExact(t *testing.T) {
	sent := document{JSON: map[string]any{"a": []any{"b", true, nil, 1.0}}, Tags: []string{}, Optional: []int{},
		At: time.Unix(5, 6).In(time.FixedZone("X", 3600))}
	for _, topics := range []*pubsub.Topics[document]{
		pubsub.NewTopics[document]("documents"), pubsub.NewPhoenixTopics[document]("Documents"),
	} {
		fiveNodes(t, func(t *testing.T, w world) {
			inboxes := []*inbox[document]{subscribe(t, w.On(0), topics, "t"), subscribe(t, w.On(1), topics, "t")}
			check(t, topics.Publish(w.On(0), "t", sent))
			settle()
			for i, in := range inboxes {
				if got, _, err := in.take(); !reflect.DeepEqual(got, []document{sent}) {
					t.Errorf("node %d: got %#v, %v", i, got, err)
				}
			}
		})
	}
}

func TestUntypedValuesKeepTheirTypes(t *testing.T) {
	topics, presence := pubsub.NewTopics[any]("documents"), pubsub.NewPresence[any]("readers")
	sent := []any{"text", true, int64(7), nil, []string{"a"}, etf.Atom("a"), map[string]any{"a": "b"}}
	fiveNodes(t, func(t *testing.T, w world) {
		inboxes := []*inbox[any]{subscribe(t, w.On(0), topics, "t"), subscribe(t, w.On(1), topics, "t")}
		for _, m := range sent {
			check(t, topics.Publish(w.On(0), "t", m))
		}
		_, err := presence.Join(w.On(0), "t", "ann", sent)
		check(t, err)
		settle()
		for i, in := range inboxes {
			if got, _, err := in.take(); !reflect.DeepEqual(got, sent) {
				t.Errorf("node %d: got %#v, %v", i, got, err)
			}
			if got, err := presence.List(w.On(i), "t"); len(got) != 1 || !reflect.DeepEqual(got[0].Meta, sent) {
				t.Errorf("node %d: members %#v, %v", i, got, err)
			}
		}
	})
}

// A subscriber of Topics[any] gets a term from a publisher that has declared a type.
func TestUntypedSubscriberOfTypedTopic(t *testing.T) {
	typed, untyped := pubsub.NewTopics[document]("documents"), pubsub.NewTopics[any]("documents")
	sent := document{JSON: map[string]any{"a": "b"}, Optional: []int{1}}
	term, err := etf.TermOf(sent)
	check(t, err)
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), untyped, "t")
		check(t, typed.Publish(w.On(0), "t", sent))
		settle()
		if got, _, err := in.take(); !reflect.DeepEqual(got, []any{term}) {
			t.Errorf("got %#v, %v", got, err)
		}
	})
}

func TestRenamedOptionalFieldFailsTheSubscription(t *testing.T) {
	type before struct {
		Coupon string `etf:",omitempty"`
	}
	type after struct {
		Voucher string `etf:",omitempty"`
	}
	published, subscribed := pubsub.NewTopics[before]("offers"), pubsub.NewTopics[after]("offers")
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), subscribed, "t")
		check(t, published.Publish(w.On(0), "t", before{"a"}))
		settle()
		if got, _, err := in.take(); len(got) > 0 || !errors.Is(err, renamed.ErrField) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
