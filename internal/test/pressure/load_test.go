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
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

var newKeys atomic.Int64

func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep these tests measure real processes for a time
}

// load is closed-loop clients, each with a connection of its own. Four fifths of them write a new key each time. After
// a failure a client retries at once, and ignores Retry-After.
type load struct {
	*soak.Load
	cancel context.CancelFunc
}

func startLoad(ctx context.Context, addresses []string, route string, clients int, timeout time.Duration) *load {
	ctx, cancel := context.WithCancel(ctx)
	connections := make([]connection, clients)
	return &load{soak.Start(ctx, soak.Pace{Clients: clients}, func(i int) error {
		kind, key := "/hot", rand.Int64N(workload.HotCounters)
		if i%5 != 0 {
			kind, key = "/new", newKeys.Add(1)
		}
		return connections[i].post(ctx, addresses[i%len(addresses)], fmt.Sprint(route, kind, key), time.Now().Add(timeout))
	}), cancel}
}

// stop abandons the requests in progress.
func (l *load) stop() {
	l.cancel()
	l.Stop()
}

// connection replaces soak.Client, because net/http would take twice the CPU time from the machine that is measured.
type connection struct {
	conn    net.Conn // nil if closed
	in      *bufio.Reader
	unwatch func() bool
}

func (c *connection) post(ctx context.Context, address, path string, deadline time.Time) error {
	if c.conn == nil {
		conn, err := (&net.Dialer{Deadline: deadline}).DialContext(ctx, "tcp", address)
		if err != nil {
			pass(10 * time.Millisecond) // a node that is down refuses at once
			return err
		}
		*c = connection{conn, bufio.NewReaderSize(conn, 512), context.AfterFunc(ctx, func() { conn.Close() })}
	}
	_ = c.conn.SetDeadline(deadline) // the write reports a closed connection
	status, reusable := exchange(c.conn, c.in, path)
	if !reusable {
		c.unwatch()
		c.conn.Close()
		c.conn = nil
	}
	return soak.Response{Status: status}.Err()
}

// exchange returns status 0 if there is no response.
func exchange(out io.Writer, in *bufio.Reader, path string) (status int, reusable bool) {
	if _, err := fmt.Fprintf(out, "POST /%s HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n\r\n", path); err != nil {
		return 0, false
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return 0, false
	}
	if err := response.Body.Close(); err != nil { // it reads the rest
		return 0, false
	}
	return response.StatusCode, !response.Close
}
