// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan/etf"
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

// A subscriber of Topics[any] reads only the term that Elixir nodes read.
func TestUntypedTopicsDeliverTerms(t *testing.T) {
	typed, untyped := pubsub.NewTopics[document]("documents"), pubsub.NewTopics[any]("documents")
	sent := document{JSON: map[string]any{"a": "b"}, Optional: []int{}}
	term, err := etf.TermOf(sent)
	check(t, err)
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), untyped, "t")
		check(t, typed.Publish(w.On(0), "t", sent))
		check(t, untyped.Publish(w.On(0), "t", "text"))
		settle()
		if got, _, err := in.take(); !reflect.DeepEqual(got, []any{term, []byte("text")}) {
			t.Errorf("got %#v, %v", got, err)
		}
	})
}
