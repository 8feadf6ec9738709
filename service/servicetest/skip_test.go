// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// settled is enough for the time after a start, which Pass never skips.
const settled = 8 * time.Minute

type quietRoom struct{ Said int }

type sayInRoom struct{}

func (sayInRoom) Call(r *quietRoom, self *banyan.Self) (int, error) {
	r.Said++
	return r.Said, quietLog.Append(self, r.Said)
}

func init() { banyan.RegisterCall[sayInRoom]("%say_in_room") }

const quietApproval workflow.Signal[bool] = "approval"

var (
	quietLog   = place.Log[int]("history", place.Keep(time.Hour))
	quietRooms = place.Entities("quiet", func(context.Context, *banyan.Self) (*quietRoom, error) { return &quietRoom{}, nil },
		place.Transactional(), quietLog)
	quietSockets  = registry.New[*quietRoom]("quiet-socket")
	quietTopics   = pubsub.NewTopics[int]("quiet-topics")
	quietPresence = pubsub.NewPresence[int]("quiet-presence")
	quietFlow     = workflow.Define("quiet-flow", func(r *workflow.Run, _ int) (approved bool, _ error) {
		err := workflow.Parallel(r, func(r *workflow.Run) (err error) {
			approved, err = workflow.Await(r, quietApproval, 0)
			return err
		}, func(r *workflow.Run) error { return workflow.Sleep(r, "nap", fullDay) })
		return approved, err
	})
)

func quietRoutes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/stream", func(w http.ResponseWriter, r *http.Request) {
		service.Stream(w, r, quietLog.Follow(r.Context(), "a", ""))
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) { service.Events(w, r, make(chan int)) })
	return mux
}

// readers counts what the readers of a test receive. None may stop before its context is done.
type readers struct {
	t        *testing.T
	values   atomic.Int64
	comments atomic.Int64
}

func (r *readers) run(ctx context.Context, name string, read func() error) {
	go func() {
		if err := read(); ctx.Err() == nil {
			r.t.Errorf("%s has stopped: %v", name, err)
		}
	}()
}

func countValues[T any](ctx context.Context, r *readers, name string, sequence iter.Seq2[T, error]) {
	r.run(ctx, name, func() error {
		for _, err := range sequence {
			if err != nil {
				return err
			}
			r.values.Add(1)
		}
		return nil
	})
}

func (r *readers) Write(p []byte) (int, error) {
	r.values.Add(int64(strings.Count(string(p), "data: ")))
	r.comments.Add(int64(strings.Count(string(p), ":\n\n")))
	return len(p), nil
}

func (r *readers) get(ctx context.Context, client *http.Client, path string) {
	r.run(ctx, path, func() error {
		request, err := http.NewRequestWithContext(ctx, "GET", "http://service"+path, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		_, err = io.Copy(r, response.Body)
		return err
	})
}

// openAll opens everything that can wait on a node.
func (r *readers) openAll(ctx context.Context, c *servicetest.Cluster, node int) {
	name := fmt.Sprint("node ", node)
	countValues(ctx, r, "Follow", quietLog.Follow(ctx, "a", ""))
	countValues(ctx, r, "Watch", quietRooms.Watch(ctx, "a"))
	countValues(ctx, r, "Ref.Watch", quietFlow.Of("run").Watch(ctx))
	countValues(ctx, r, "Presence.Watch", quietPresence.Watch(ctx, "topic"))
	r.get(ctx, c.HTTPClient(node), "/stream")
	r.get(ctx, c.HTTPClient(node), "/events")
	r.run(ctx, "Wait", func() error {
		_, err := quietFlow.Wait(ctx, "run")
		return err
	})
	r.run(ctx, "Serve", func() error {
		return quietSockets.Serve(ctx, name, io.NopCloser(nil), &quietRoom{}, func(ctx context.Context, _ banyan.Ref[*quietRoom]) error {
			<-ctx.Done()
			return nil
		})
	})
	if _, err := quietPresence.Join(ctx, "topic", name, node); err != nil {
		r.t.Fatal(err)
	}
	subscription, err := quietTopics.Subscribe(ctx, "topic")
	if err != nil {
		r.t.Fatal(err)
	}
	countValues(ctx, r, "Subscribe", subscription.All())
}

func TestPassSkipsTimeWhileReadersWait(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		servicetest.RunService(t, nodes, func(c *servicetest.Cluster) {
			r := &readers{t: t}
			if err := quietFlow.Start(c.On(0), "run", 0); err != nil {
				t.Error(err)
			}
			for node := range nodes {
				ctx, cancel := context.WithCancel(c.On(node))
				defer cancel()
				r.openAll(ctx, c, node)
			}
			client, cancel := context.WithCancel(c.Dial("cli@sim"))
			defer cancel()
			countValues(client, r, "Follow of a client", quietLog.Follow(client, "a", ""))
			c.Pass(settled)

			clock := doze.Of(c.Service(0).Node)
			for _, d := range []time.Duration{time.Hour, 8 * fullDay} { // the second outlasts an entry of the registry
				began, comments := clock.Now(), r.comments.Load()
				c.Pass(d)
				if ran, sent := clock.Since(began), r.comments.Load()-comments; ran > 5*time.Minute || sent > 100 {
					t.Errorf("%d nodes: in %v, heartbeats ran for %v, and the streams had %d comments", nodes, d, ran, sent)
					return
				}
			}

			before := r.values.Load()
			if _, err := banyan.Call(c.On(0), quietRooms.Of("a"), sayInRoom{}); err != nil {
				t.Error(err)
			}
			c.Pass(time.Second)
			if got, want := r.values.Load()-before, int64(3*nodes+1); got != want {
				t.Errorf("%d nodes: %d readers have received the change, want %d", nodes, got, want)
			}
		}, quietRooms, quietSockets, quietFlow, service.HTTP(quietRoutes), servicetest.FewShards())
	}
}

// timesScheduled counts a sample of the times that any goroutine has begun to run.
func timesScheduled() (n uint64) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	for _, count := range sample[0].Value.Float64Histogram().Counts {
		n += count
	}
	return n
}

func TestPassSkipsTimeOnASingleNode(t *testing.T) {
	var wakeUps [3]uint64 // by the number of nodes
	for _, nodes := range []int{1, 2} {
		servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
			c.Pass(settled)
			before := timesScheduled()
			c.Pass(fullDay)
			wakeUps[nodes] = timesScheduled() - before
			if added := c.Add(); c.Service(added).Ready(c.On(added)) != nil {
				t.Error("a node cannot join after the pause")
			}
		}, quietRooms, servicetest.FewShards())
	}
	if wakeUps[1] > 10*wakeUps[2] {
		t.Errorf("an idle day has %d wake-ups on one node, and %d on two", wakeUps[1], wakeUps[2])
	}
}

func TestPassSaysWhyItCannotSkip(t *testing.T) {
	for want, meanwhile := range map[string]func(context.Context, *servicetest.Cluster){
		"":            func(context.Context, *servicetest.Cluster) {},
		"partitioned": func(_ context.Context, c *servicetest.Cluster) { c.Sim.Partition("n0@sim", "n1@sim") },
		"the database is in use": func(ctx context.Context, _ *servicetest.Cluster) {
			go func() {
				for tick := time.Tick(5 * time.Second); ctx.Err() == nil; <-tick {
					_, _ = banyan.Call(ctx, quietRooms.Of("a"), sayInRoom{}) // it fails when the test ends
				}
			}()
		},
	} {
		servicetest.Run(t, 2, func(c *servicetest.Cluster) {
			var reports []string
			doze.Of(c.Service(0).Node).ReportTo(func(text string) { reports = append(reports, text) })
			ctx, cancel := context.WithCancel(c.On(0))
			meanwhile(ctx, c)
			c.Pass(15 * time.Minute)
			cancel()
			c.Pass(10 * time.Second)
			if len(reports) != min(len(want), 1) || !strings.Contains(strings.Join(reports, ""), want) {
				t.Errorf("got the reports %q, want %q", reports, want)
			}
		}, quietRooms, servicetest.FewShards())
	}
}
