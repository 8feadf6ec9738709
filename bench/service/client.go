// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

const requestTimeout = 15 * time.Second

// A client sends one request at a time over one HTTP/1.1 connection. It repeats only what an overloaded node has
// refused. It avoids http.Transport, whose goroutines would take CPU time from the servers.
type client struct {
	addr   string
	conn   net.Conn // nil until the first request, and after a connection error
	reader *bufio.Reader
	buf    []byte
}

// do sends a request and returns the counter value in the reply.
func (c *client) do(op operation, key string) (int64, error) {
	status, body, err := c.roundTrip(op, key)
	for began := time.Now(); err == nil && overloaded(status, body) && time.Since(began) < requestTimeout; {
		time.Sleep(time.Second) // as Retry-After asks
		status, body, err = c.roundTrip(op, key)
	}
	if err != nil {
		c.close()
		return 0, err
	}
	if status != http.StatusOK {
		return 0, fmt.Errorf("status %d: %.300s", status, body)
	}
	return strconv.ParseInt(string(body), 10, 64)
}

func overloaded(status int, body []byte) bool {
	return status == http.StatusServiceUnavailable && bytes.Contains(body, []byte("overloaded"))
}

func (c *client) roundTrip(op operation, key string) (status int, body []byte, err error) {
	if c.conn == nil {
		c.conn, err = net.DialTimeout("tcp", c.addr, requestTimeout)
		if err != nil {
			return 0, nil, err
		}
		c.reader = bufio.NewReader(c.conn)
	}
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return 0, nil, err
	}
	c.buf = append(c.buf[:0], op...)
	c.buf = append(c.buf, key...)
	c.buf = append(c.buf, " HTTP/1.1\r\nHost: bench\r\nContent-Length: 0\r\n\r\n"...)
	if _, err := c.conn.Write(c.buf); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, bytes.TrimSpace(body), err
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
