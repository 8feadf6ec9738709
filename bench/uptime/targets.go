// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"bufio"
	"bytes"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// targets answers the requests of the checks, and records their times. It shares the CPUs with the nodes, so it parses
// no more than it must.
type targets struct {
	listener net.Listener
	every    time.Duration
	// slow delays the responses, so that running checks leave the CPUs to the setup. It is true at first.
	slow atomic.Bool

	mu     sync.Mutex
	last   []time.Time // by check
	result result
}

// result describes the requests of one period. A gap of n intervals, rounded, has missed n-1. One that rounds to 0 is a
// doubled interval.
type result struct {
	requests, missed, doubled int
	missedTwice               int // gaps that have missed two intervals or more
	longest                   time.Duration
}

func serveTargets(checks int, every time.Duration) (*targets, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	t := &targets{listener: listener, every: every, last: make([]time.Time, checks)}
	t.slow.Store(true)
	go func() { // until the listener is closed
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go t.serve(conn) // until the node closes it
		}
	}()
	return t, nil
}

func (t *targets) port() int { return t.listener.Addr().(*net.TCPAddr).Port }

// serve handles requests such as "GET /17 HTTP/1.1".
func (t *targets) serve(conn net.Conn) {
	defer conn.Close()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		if path, ok := bytes.CutPrefix(lines.Bytes(), []byte("GET /")); ok {
			id, _ := strconv.Atoi(string(path[:max(bytes.IndexAny(path, " ?"), 0)]))
			t.record(id, time.Now())
		}
		if len(lines.Bytes()) == 0 {
			if t.slow.Load() {
				time.Sleep(1500 * time.Millisecond)
			}
			_, _ = conn.Write([]byte("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")) // the next read fails too
		}
	}
}

func (t *targets) record(id int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.requests++
	if last := t.last[id]; !last.IsZero() {
		gap := now.Sub(last)
		t.result.addGap(gap, t.every)
		if gap.Round(t.every) == 0 {
			t.result.doubled++
			return // the next gap counts from the first of the two
		}
	}
	t.last[id] = now
}

func (r *result) addGap(gap, every time.Duration) {
	missed := max(int(gap.Round(every)/every)-1, 0)
	r.missed += missed
	r.longest = max(r.longest, gap)
	if missed >= 2 {
		r.missedTwice++
	}
}

// judge returns the result since the last call. It includes the checks that are still silent.
func (t *targets) judge() result {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.result
	t.result = result{}
	for _, last := range t.last {
		if gap := time.Since(last); gap > 2*t.every {
			r.addGap(gap, t.every)
		}
	}
	return r
}

// silent counts the checks that have made no request since a time.
func (t *targets) silent(since time.Time) (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, last := range t.last {
		if last.Before(since) {
			count++
		}
	}
	return count
}
