// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"net"
)

// shutdown ends a link of a node that stops, so that the peer gets what was sent before. It takes drainTime at most.
//
// To close a socket resets the connection if the peer is still sending. The kernel then drops what it has not sent,
// and the peer's next write fails before it has read the rest. So only the sending half is closed at first. The peer
// reads up to that end, and closes the connection.
func (l *link) shutdown(ctx context.Context) {
	defer l.fail(errStopped)
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	l.drain(ctx)
	closeWrite := closeWriter(l.conn)
	if closeWrite == nil || !l.stopWriting(ctx) || closeWrite() != nil {
		return
	}
	select {
	case <-l.end:
	case <-ctx.Done():
	}
}

// stopWriting waits until nobody is in a write, and lets nobody begin another. It reports whether that has worked.
func (l *link) stopWriting(ctx context.Context) bool {
	for ctx.Err() == nil && l.alive() {
		l.mu.Lock()
		idle := !l.writing && l.q.empty()
		if idle {
			l.writing = true
			l.halfClosed.Store(true)
		}
		l.mu.Unlock()
		if idle {
			return true
		}
		l.drain(ctx)
	}
	return false
}

// closeWriter gives the function that closes the sending half of c; nil if c has none.
func closeWriter(c net.Conn) func() error {
	secure, isTLS := c.(*tlsConn)
	if isTLS {
		c = secure.raw.Conn
	}
	half, ok := c.(interface{ CloseWrite() error })
	if !ok {
		return nil
	}
	if !isTLS {
		return half.CloseWrite
	}
	return func() error {
		secure.beginClose()
		_ = secure.CloseWrite() // the alert close_notify, if the socket has room for it
		return half.CloseWrite()
	}
}
