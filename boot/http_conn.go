// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// A client must read each writeQuantum within stallTimeout. http.Server.WriteTimeout would cut off every stream.
const (
	stallTimeout = 30 * time.Second
	writeQuantum = 32 << 10
)

// clientListener accepts connections that close when life is done, even if a handler has hijacked them.
type clientListener struct {
	net.Listener
	life context.Context
}

// Accept returns a *clientConn.
func (l clientListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &clientConn{Conn: conn, release: context.AfterFunc(l.life, func() { _ = conn.Close() })}, nil
}

// clientConn fails a write when the client stops reading.
type clientConn struct {
	net.Conn
	release     func() bool
	ownDeadline atomic.Bool // the handler has set a write deadline, which the server clears after the request
}

// Write renews the deadline for each writeQuantum.
func (c *clientConn) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if !c.ownDeadline.Load() {
			_ = c.Conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // if it is closed, the write reports that
		}
		var written int
		written, err = c.Conn.Write(p[n:min(n+writeQuantum, len(p))])
		n += written
	}
	return n, err
}

// SetWriteDeadline replaces the stall timeout, unless t is zero.
func (c *clientConn) SetWriteDeadline(t time.Time) error {
	c.ownDeadline.Store(!t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline replaces the stall timeout, unless t is zero.
func (c *clientConn) SetDeadline(t time.Time) error {
	c.ownDeadline.Store(!t.IsZero())
	return c.Conn.SetDeadline(t)
}

// CloseWrite lets the server deliver a response before it closes a connection with unread input.
func (c *clientConn) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}

// Close closes the connection.
func (c *clientConn) Close() error {
	c.release()
	return c.Conn.Close()
}
