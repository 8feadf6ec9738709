// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"reflect"

	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/place"
)

// internals is what the other packages of this module may use: see package friend. Option grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// Operations returns what a workflow or a signal offers. For any other value it returns nil.
func (internals) Operations(declaration any) []exposed.Operation {
	if d, ok := declaration.(interface{ operations() []exposed.Operation }); ok {
		return d.operations()
	}
	return nil
}

func (w *Workflow[I, O]) operations() []exposed.Operation {
	start := func(ctx context.Context, r exposed.Request) (any, error) {
		return nil, w.Start(ctx, r.Key, *r.Value.(*I))
	}
	cancel := func(ctx context.Context, r exposed.Request) (any, error) {
		return nil, w.Of(r.Key).Cancel(ctx)
	}
	await := func(ctx context.Context, r exposed.Request) (any, error) {
		run := w.Of(r.Key)
		if err := run.check(); err != nil {
			return nil, err
		}
		o, err := run.wait(ctx)
		if err != nil {
			return nil, err
		}
		if o.Failure != nil {
			return nil, exposed.RunFailure{Err: o.Failure.err()}
		}
		return itemcodec.Decode[O](o.Value)
	}
	return []exposed.Operation{
		{ID: exposed.ID{Verb: exposed.Start, Name: w.name}, In: reflect.TypeFor[I](), Run: start},
		{ID: exposed.ID{Verb: exposed.Cancel, Name: w.name}, Run: cancel},
		{ID: exposed.ID{Verb: exposed.Await, Name: w.name}, Out: reflect.TypeFor[O](), Run: await},
	}
}

func (s Signal[T]) operations() []exposed.Operation {
	send := func(ctx context.Context, r exposed.Request) (any, error) {
		run := Ref{Workflow: r.Name, ID: r.Key}
		if r.Once == "" {
			return nil, s.Send(ctx, run, *r.Value.(*T))
		}
		return nil, s.Send(ctx, run, *r.Value.(*T), place.Once(r.Once))
	}
	return []exposed.Operation{{ID: exposed.ID{Verb: exposed.Signal, Part: string(s)}, In: reflect.TypeFor[T](), Run: send}}
}
