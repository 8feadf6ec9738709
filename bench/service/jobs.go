// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"hash/fnv"
	"net/http"
	"sync"
	"time"

	"github.com/banyan-go/banyan/service"
)

const (
	// jobWorkers is the number of jobs that a side may run at a time, on all its servers together.
	jobWorkers      = 2000
	jobPollInterval = 10 * time.Millisecond
	// jobStallTimeout is how long to wait for missing jobs while none runs.
	jobStallTimeout = 15 * time.Second
)

// noopJob is the argument of a job, and identifies it.
type noopJob struct {
	Key   string
	Value int64 // of the counter, after the increment that added the job
	Index int   // among the jobs of the request
	Calls bool  // it increments the partner of the key
}

// A jobSum summarizes a set of jobs. Checksum is the sum of their hashes, so a repeated job cannot hide a lost one.
type jobSum struct{ Count, Checksum uint64 }

// A jobTally is a jobSum that is safe for concurrent use.
type jobTally struct {
	mu  sync.Mutex
	sum jobSum
}

func (t *jobTally) add(j noopJob) {
	h := fnv.New64a()
	h.Write([]byte(j.Key))
	x := h.Sum64()
	for _, field := range [...]uint64{uint64(j.Value), uint64(j.Index)} {
		x = (x ^ field) * 0x9e3779b97f4a7c15
		x ^= x >> 32
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Count++
	t.sum.Checksum += x
}

// addRequest adds the n jobs of the request that incremented key to value.
func (t *jobTally) addRequest(key string, value int64, n int) {
	for i := range n {
		t.add(noopJob{Key: key, Value: value, Index: i})
	}
}

func (t *jobTally) load() jobSum {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sum
}

func (t *jobTally) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum = jobSum{}
}

// addJobRoutes reports the jobs that ran in this process. start is called before a job row, and stop after it.
func addJobRoutes(mux *http.ServeMux, ran *jobTally, start, stop func(context.Context) error) {
	mux.HandleFunc("POST /jobs/start", func(w http.ResponseWriter, r *http.Request) {
		ran.reset()
		service.Answer(w, 0, start(r.Context()))
	})
	mux.HandleFunc("POST /jobs/stop", func(w http.ResponseWriter, r *http.Request) {
		service.Answer(w, 0, stop(r.Context()))
	})
	mux.HandleFunc("GET /jobs/ran", func(w http.ResponseWriter, _ *http.Request) {
		service.Answer(w, ran.load(), nil)
	})
}

// controlJobs sends "start" or "stop" to every server.
func controlJobs(ctx context.Context, addrs []string, action string) error {
	for _, addr := range addrs {
		if _, err := control(ctx, http.MethodPost, addr, "/jobs/"+action); err != nil {
			return err
		}
	}
	return nil
}

// waitForJobs waits until the servers have run as many jobs as want has, and checks that they are the same jobs. It
// fails if no job runs for stallTimeout.
func waitForJobs(ctx context.Context, addrs []string, want jobSum, stallTimeout time.Duration) error {
	var previous jobSum
	for changed := time.Now(); ; time.Sleep(jobPollInterval) {
		ran, err := jobsRun(ctx, addrs)
		switch {
		case err != nil || ran == want:
			return err
		case ran.Count >= want.Count:
			return fmt.Errorf("%d jobs were acknowledged and %d ran, but not each of them once", want.Count, ran.Count)
		case ran != previous:
			previous, changed = ran, time.Now()
		case time.Since(changed) > stallTimeout:
			return fmt.Errorf("%d of %d jobs ran, and none in the last %v", ran.Count, want.Count, stallTimeout)
		}
	}
}

func jobsRun(ctx context.Context, addrs []string) (total jobSum, err error) {
	sums, err := askAll[jobSum](ctx, addrs, "/jobs/ran")
	for _, s := range sums {
		total = jobSum{total.Count + s.Count, total.Checksum + s.Checksum}
	}
	return total, err
}
