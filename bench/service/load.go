// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// bulkClients is the number of clients that create the keys of a row and read them back.
const bulkClients = 64

// A load is a set of closed-loop clients, distributed round-robin over the servers.
type load struct {
	clients   []*client
	failures  *failures
	perSecond int // see workload
}

// failures counts failed requests and wrong replies. Read it only while no load is running.
type failures struct {
	mu    sync.Mutex
	count int
	first error
}

func (f *failures) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	if f.first == nil {
		f.first = err
	}
}

func newLoad(addrs []string, clients int, f *failures) *load {
	l := &load{failures: f}
	for i := range clients {
		l.clients = append(l.clients, &client{addr: addrs[i%len(addrs)]})
	}
	return l
}

// runFor has every client repeat request for the given time, and waits for the last replies. It returns the latencies
// of the successful requests.
func (l *load) runFor(ctx context.Context, d time.Duration, request func(*client) error) []time.Duration {
	latencies := make([][]time.Duration, len(l.clients))
	began := time.Now()
	deadline := began.Add(d)
	var slots atomic.Int64
	// next waits until a client may send, and returns that time.
	next := func() time.Time {
		if l.perSecond > 0 {
			at := began.Add(time.Duration(slots.Add(1)) * time.Second / time.Duration(l.perSecond))
			time.Sleep(min(time.Until(at), time.Until(deadline)))
		}
		return time.Now()
	}
	var wg sync.WaitGroup
	for i, c := range l.clients {
		wg.Go(func() {
			for start := next(); start.Before(deadline) && ctx.Err() == nil; start = next() {
				if err := request(c); err != nil {
					l.failures.add(err)
					continue
				}
				latencies[i] = append(latencies[i], time.Since(start))
			}
		})
	}
	wg.Wait()
	return slices.Concat(latencies...)
}

// each calls request once for every key from 0 to keys-1.
func (l *load) each(ctx context.Context, keys int, request func(c *client, key int) error) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for _, c := range l.clients {
		wg.Go(func() {
			for ctx.Err() == nil {
				key := int(next.Add(1) - 1)
				if key >= keys {
					return
				}
				if err := request(c, key); err != nil {
					l.failures.add(err)
				}
			}
		})
	}
	wg.Wait()
}

func (l *load) close() {
	for _, c := range l.clients {
		c.close()
	}
}
