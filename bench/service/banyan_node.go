// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	backend "github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// counters is declared when a node starts, because its idle timeout depends on the benchmark.
var counters *place.Kind[*counter]

// counter is the state of an entity.
type counter struct{ Value int64 }

func newCounter(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }

type increment struct{ By int64 }

func (m increment) Call(c *counter, _ *banyan.Self) (int64, error) {
	c.Value += m.By
	return c.Value, nil
}

// create is the first increment of a key, after which its process exits.
type create struct{}

func (create) Call(c *counter, self *banyan.Self) (int64, error) {
	c.Value = 1
	self.Stop(banyan.ErrNormal)
	return c.Value, nil
}

// eachKey calls f concurrently for the keys of a row in a range.
func eachKey(row string, from, to int, f func(key string) error) error {
	errs := make([]error, 256)
	var work sync.WaitGroup
	for i := range errs {
		work.Go(func() {
			for key := from + i; key < to && errs[i] == nil; key += len(errs) {
				errs[i] = f(keyName(row, key))
			}
		})
	}
	work.Wait()
	return cmp.Or(errs...)
}

type transfer struct{ To string }

func (m transfer) Call(c *counter, self *banyan.Self) (int64, error) {
	c.Value++
	return c.Value, place.Post(self, counters.Of(m.To), credit{1})
}

type credit struct{ By int64 }

func (m credit) Cast(c *counter, _ *banyan.Self) error {
	c.Value += m.By
	return nil
}

// jobsRunHere has the jobs that ran on this node.
var jobsRunHere jobTally

var noopJobs = place.Jobs("noop", func(ctx context.Context, j noopJob) error {
	if j.Calls {
		if _, err := banyan.Call(ctx, counters.Of(partnerKey(j.Key)), increment{By: 1}); err != nil {
			return err
		}
	}
	jobsRunHere.add(j)
	return nil
}, place.Concurrency(jobWorkers/replicas))

type incrementWithJobs struct {
	Key   string
	Jobs  int
	Calls bool
}

func (m incrementWithJobs) Call(c *counter, self *banyan.Self) (int64, error) {
	c.Value++
	for i := range m.Jobs {
		if err := noopJobs.Add(self, noopJob{m.Key, c.Value, i, m.Calls}); err != nil {
			return 0, err
		}
	}
	return c.Value, nil
}

type read struct{}

func (read) Call(c *counter, _ *banyan.Self) (int64, error) { return c.Value, nil }

// ReadOnly declares that the message does not change the state.
func (read) ReadOnly() bool { return true }

// runBanyanNode is the main function of a node process, and exits it. args are the flags of package service. A node
// for the scaling benchmark also has the workers of a router.
func runBanyanNode(args []string, scaling bool) {
	idle := time.Minute
	if scaling {
		idle = 10 * time.Minute // entities that stop would take CPU time from a later row
	}
	counters = place.Entities("counter", newCounter, place.Transactional(), place.Idle(idle))

	banyan.RegisterCall[increment]("increment")
	banyan.RegisterCall[create]("create")
	banyan.RegisterCall[read]("read")
	banyan.RegisterCall[transfer]("transfer")
	banyan.RegisterCall[incrementWithJobs]("increment-with-jobs")
	banyan.RegisterCall[mixedIncrement]("mixed-increment")
	banyan.RegisterCall[checksum]("checksum")
	banyan.RegisterCast[credit]("credit")

	var declared place.Placed = counters
	var workflowOperations map[operation]counterFunc
	if workflowsEnabled() {
		declared, workflowOperations = defineWorkflow()
	}

	routes := func(s *service.Service) http.Handler {
		mux := counterRoutes(map[operation]counterFunc{
			opIncrement: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), increment{By: 1})
			},
			opRead: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), read{})
			},
			opOnce: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), increment{By: 1}, place.Once(newIdempotencyKey()))
			},
			opTransfer: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), transfer{To: receiverKey(rand.IntN(receivers))})
			},
			opJob: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), incrementWithJobs{Key: key, Jobs: opJob.jobs()})
			},
			opJobCall: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), incrementWithJobs{Key: key, Jobs: opJobCall.jobs(), Calls: true})
			},
			opJobs: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), incrementWithJobs{Key: key, Jobs: opJobs.jobs()})
			},
			opMixed: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), mixedIncrement{})
			},
			opSettle: func(ctx context.Context, _ string) (int64, error) {
				for friend.Of[place.Placer]().Outbox(s.Placer).Posts > 0 && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
				return 0, ctx.Err()
			},
		})
		mux.HandleFunc("GET /shards", func(w http.ResponseWriter, r *http.Request) {
			service.Answer(w, friend.Of[place.Placer]().Entities(s.Placer, r.Context(), 0)[0].Shards, nil)
		})
		mux.HandleFunc("POST /fill/{row}/{from}/{to}", func(w http.ResponseWriter, r *http.Request) {
			from, _ := strconv.Atoi(r.PathValue("from")) // the benchmark itself is the client
			to, _ := strconv.Atoi(r.PathValue("to"))
			var created atomic.Int64
			err := eachKey(r.PathValue("row"), from, to, func(key string) error {
				node, err := counters.Where(r.Context(), key)
				if node == s.Node.Name() {
					_, err = banyan.Call(r.Context(), counters.Of(key), create{}, banyan.Timeout(time.Minute))
					created.Add(1)
				}
				return err
			})
			service.Answer(w, created.Load(), err)
		})
		mux.HandleFunc("GET /probe", func(w http.ResponseWriter, r *http.Request) {
			service.Answer(w, nil, eachKey("probe", 0, 2000, func(key string) error {
				_, err := banyan.Call(r.Context(), counters.Of(key), read{})
				return err
			}))
		})
		addJobRoutes(mux, &jobsRunHere, func(context.Context) error { return nil }, func(ctx context.Context) error {
			for friend.Of[place.Placer]().Outbox(s.Placer).Jobs > 0 && ctx.Err() == nil {
				time.Sleep(jobPollInterval)
			}
			return ctx.Err()
		})
		addOperations(mux, workflowOperations)
		addProfileRoutes(mux)
		addCountsRoute(mux, s.DB)
		if scaling {
			addScalingRoutes(mux, s)
		}
		return mux
	}
	start := func(ctx context.Context, s *service.Service) error {
		if !scaling {
			return nil
		}
		return startWorkers(ctx, s)
	}
	os.Args = append(os.Args[:1], args...)
	service.Main("bench", declared, service.Start(start), service.HTTP(routes), backend.Backend())
}
