// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

type (
	Scheduler struct{}
	Reader    struct{}
	Merger    struct{}
)

func NewScheduler(context.Context, *banyan.Self) (*Scheduler, error) { return &Scheduler{}, nil }
func NewReader(context.Context, *banyan.Self) (*Reader, error)       { return &Reader{}, nil }
func NewMerger(context.Context, *banyan.Self) (*Merger, error)       { return &Merger{}, nil }

type Next struct{}

func (Next) Call(*Scheduler, *banyan.Self) (int, error) { return 0, nil }

type Offset struct{}

func (Offset) Call(*Reader, *banyan.Self) (int, error) { return 0, nil }

func Singleton(ctx context.Context) (int, error) {
	var scheduler = place.Singleton("scheduler", NewScheduler)

	n, err := banyan.Call(ctx, scheduler, Next{}) // from any node; Next must be registered
	return n, err
}

func Tree(ctx context.Context) (int, error) {
	var ingest = place.Tree("ingest", supervisor.RestForOne, supervisor.Intensity(20, time.Minute),
		place.Child(supervisor.Worker("reader", NewReader, supervisor.Transient), place.Count(12), place.Spread(route.Node)),
		place.Child(supervisor.Worker("merger", NewMerger), place.Near("reader")))

	n, err := banyan.Call(ctx, place.To[*Reader](ingest, "reader", 7), Offset{}) // from any node
	return n, err
}
