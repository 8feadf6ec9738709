// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	hotKeys = 200
	// noResponse is the status of a request that has timed out, or whose connection has failed.
	noResponse = 0
)

var newKeys atomic.Int64

func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep these tests measure real processes for a time
}

// load is closed-loop clients, each with a connection of its own. Four fifths of them write a new key each time. After
// a failure a client retries at once, and ignores Retry-After.
type load struct {
	began   time.Time
	timeout time.Duration
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu       sync.Mutex
	requests []request
}

type request struct {
	ended  time.Duration // since the load began
	took   time.Duration
	status int
}

func startLoad(ctx context.Context, addresses []string, route string, clients int, timeout time.Duration) *load {
	l := &load{began: time.Now(), timeout: timeout}
	ctx, l.cancel = context.WithCancel(ctx)
	for i := range clients {
		path := func() string { return fmt.Sprint(route, "/new", newKeys.Add(1)) }
		if i%5 == 0 {
			path = func() string { return fmt.Sprint(route, "/hot", rand.IntN(hotKeys)) }
		}
		l.clients.Go(func() {
			for ctx.Err() == nil {
				l.connect(ctx, addresses[i%len(addresses)], path)
			}
		})
	}
	return l
}

// connect sends requests over one connection until that fails. The client of net/http would need twice the CPU time.
func (l *load) connect(ctx context.Context, address string, path func() string) {
	began := time.Now()
	conn, err := (&net.Dialer{Timeout: l.timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		l.record(ctx, began, noResponse)
		pass(10 * time.Millisecond) // a node that is down refuses at once
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	in := bufio.NewReaderSize(conn, 512)
	for {
		_ = conn.SetDeadline(began.Add(l.timeout)) // the write reports a closed connection
		status, reusable := post(conn, in, path())
		l.record(ctx, began, status)
		if !reusable {
			return
		}
		began = time.Now()
	}
}

func post(out io.Writer, in *bufio.Reader, path string) (status int, reusable bool) {
	if _, err := fmt.Fprintf(out, "POST /%s HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n\r\n", path); err != nil {
		return noResponse, false
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return noResponse, false
	}
	if err := response.Body.Close(); err != nil { // it reads the rest
		return noResponse, false
	}
	return response.StatusCode, !response.Close
}

func (l *load) record(ctx context.Context, began time.Time, status int) {
	if ctx.Err() != nil {
		return
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, request{ended: now.Sub(l.began), took: now.Sub(began), status: status})
}

// stop abandons the requests in progress.
func (l *load) stop() {
	l.cancel()
	l.clients.Wait()
}

func (l *load) elapsed() time.Duration { return time.Since(l.began) }

// result describes the requests that have ended in a period.
type result struct {
	perSecond     float64       // that have succeeded
	p50, p99, max time.Duration // of those
	failures      map[int]int   // by status
}

func (l *load) between(from, to time.Duration) result {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := result{failures: map[int]int{}}
	var times []time.Duration
	for _, q := range l.requests {
		switch {
		case q.ended < from || q.ended >= to:
		case q.status == http.StatusOK:
			times = append(times, q.took)
		default:
			r.failures[q.status]++
		}
	}
	if len(times) == 0 {
		return r
	}
	slices.Sort(times)
	r.perSecond = float64(len(times)) / (to - from).Seconds()
	r.p50 = times[len(times)/2]
	r.p99 = times[len(times)*99/100]
	r.max = times[len(times)-1]
	return r
}

func (r result) String() string {
	return fmt.Sprintf("%.0f writes/s, p50 %v, p99 %v, max %v, failures by status %v",
		r.perSecond, r.p50.Round(time.Millisecond), r.p99.Round(time.Millisecond), r.max.Round(time.Millisecond), r.failures)
}
