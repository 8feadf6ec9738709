// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

// polledKey is watched and followed as the Elixir client does it: by one request of the gateway after another, each
// with the cursor of the last.
const polledKey = "k1"

func isPolled(key, cursor string) bool {
	return key == polledKey && !strings.HasPrefix(cursor, "last:")
}

func operationOf[D any](declaration D, verb exposed.Verb) exposed.Operation {
	all, err := friend.Of[place.Placer]().Operations(declaration)
	if err != nil {
		panic(err)
	}
	return all[slices.IndexFunc(all, func(o exposed.Operation) bool { return o.Verb == verb })]
}

// pollLog is KeyLog.Follow.
func pollLog[T any](ctx context.Context, log *place.KeyLog[T], key, cursor string) iter.Seq2[place.Logged[T], error] {
	follow := operationOf(log, exposed.Follow)
	return func(yield func(place.Logged[T], error) bool) {
		for {
			batch, err := follow.Run(ctx, exposed.Request{Key: key, Cursor: cursor})
			if err != nil {
				yield(place.Logged[T]{}, err)
				return
			}
			for _, e := range batch.([]exposed.Entry[T]) {
				logged := place.Logged[T]{Key: key, Cursor: e.Cursor, Time: e.Time, Replaces: e.Replaces, Deletes: e.Deletes, ID: e.ID}
				if e.Entry != nil {
					logged.Entry = *e.Entry
				}
				if !yield(logged, nil) {
					return
				}
				cursor = e.Cursor
			}
		}
	}
}

// pollState is Kind.Watch. An answer has the state in another type, so it only causes a read.
func pollState[S any](ctx context.Context, kind *place.Kind[S], key string) iter.Seq2[S, error] {
	watch := operationOf(kind, exposed.Watch)
	return func(yield func(S, error) bool) {
		for cursor := ""; ; {
			var state S
			changed, err := watch.Run(ctx, exposed.Request{Key: key, Cursor: cursor})
			if err == nil {
				cursor = changed.(exposed.Watched).Cursor
				state, _, err = kind.Peek(ctx, key)
			}
			if !yield(state, err) || err != nil {
				return
			}
		}
	}
}
