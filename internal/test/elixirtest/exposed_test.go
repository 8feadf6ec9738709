// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// This file has what contrib/elixir/test/client_test.exs uses.

type (
	room struct {
		sync.Mutex
		stamps
		Topic  string
		Size   uint16
		Seats  map[int]string
		Scores place.Map[string, score]
		Cache  chan int `place:"-"`
		posts  int      `place:"-"`
	}
	stamps struct{ Changed time.Time }
	score  struct{ Points int }
	line   struct{ Text string }

	say struct {
		Text  string
		Seats map[int]string
		Style style `etf:",keyword"`
	}
	style  struct{ Bold bool }
	unsay  struct{ Cursor string }
	nap    struct{ Ms int }
	glance struct{ Ms int }
	shout  struct{ Seq int }
	task   struct {
		Tag, Do string
		At      time.Time
		Bonus   score
	}
)

// A time with nanoseconds.
var moment = time.Date(2024, 2, 29, 12, 30, 45, 123456789, time.UTC)

var (
	lines  = place.Log[line]("lines")
	bySize = place.IndexBy("size",
		place.Asc(func(r *room) string { return r.Topic }),
		place.Asc(func(r *room) uint16 { return r.Size }))
	rooms = place.Entities("room", func(context.Context, *banyan.Self) (*room, error) { return &room{}, nil },
		place.Transactional(), place.Shards(12), lines, bySize)

	tasks = place.Jobs("task", service.Perform[task]("ClientTest.Worker"),
		place.JobTimeout(2*time.Second), place.MaxAttempts(3), place.Interruptible())
	unmanned = place.Jobs("unmanned", service.Perform[task]("ClientTest.LateWorker"), place.MaxAttempts(1))
	long     = place.Jobs("long", service.Perform[task]("ClientTest.Worker"), place.Grace(time.Minute))
	loose    = place.Jobs("loose", service.Perform[map[string]any]("ClientTest.Worker"))

	approvals = workflow.Define("approval", approve)
	shouts    = pubsub.NewPhoenixTopics[shout]("Test.PubSub")

	exposedParts = service.Expose(rooms, lines, bySize, tasks, unmanned, long, loose, approvals, verdict)
)

const verdict workflow.Signal[string] = "verdict"

func init() {
	banyan.RegisterCall[say]("%say")
	banyan.RegisterCall[unsay]("%unsay")
	banyan.RegisterCall[nap]("%nap")
	banyan.RegisterCall[glance]("%glance")
	banyan.RegisterCall[shout]("%shout")
}

func (m say) Call(r *room, self *banyan.Self) (string, error) {
	r.posts++
	r.Size++
	r.Topic = m.Text
	r.Seats = m.Seats
	r.Changed = moment
	r.Scores.Set(m.Text, score{int(r.Size)})
	return lines.Add(self, line{m.Text})
}

func (m unsay) Call(_ *room, self *banyan.Self) (bool, error) {
	return true, lines.Delete(self, m.Cursor)
}

func pause(ctx context.Context, ms int) error {
	select {
	case <-time.After(time.Duration(ms) * time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m nap) Call(r *room, self *banyan.Self) (uint16, error) {
	r.Size++
	return r.Size, pause(self, m.Ms)
}

func (m glance) Call(r *room, self *banyan.Self) (uint16, error) { return r.Size, pause(self, m.Ms) }
func (glance) ReadOnly() bool                                    { return true }

func (m shout) Call(_ *room, self *banyan.Self) (bool, error) {
	return true, shouts.Publish(self, "all", m)
}

func approve(r *workflow.Run, amount score) (line, error) {
	answer, err := workflow.Await(r, verdict, 0)
	switch {
	case err != nil:
		return line{}, err
	case answer == "sold out":
		return line{}, fmt.Errorf("no stock: %w", errSoldOut)
	case answer == "broken":
		return line{}, io.ErrUnexpectedEOF // from a call, this would be temporary
	}
	return line{fmt.Sprint(answer, " ", amount.Points)}, nil
}

func registerFunctions(_ context.Context, s *service.Service) error {
	return s.RPC.Register(rpc.Func1("shop", "nap", func(ctx context.Context, ms int) (int, error) {
		switch ms {
		case -1:
			return 0, fmt.Errorf("napping: %w", errSoldOut)
		case -2:
			return 0, errors.New("no bed")
		case -3:
			panic("a defect")
		case -4:
			return banyan.Call(ctx, banyan.At[*counter]("nobody", ""), count{})
		case -5:
			return 0, &rpc.Error{Class: rpc.ClassError, Reason: etf.Tuple{etf.Atom("banyan"), etf.Atom("unavailable"), "stopping"}}
		}
		return ms, pause(ctx, ms)
	}))
}
