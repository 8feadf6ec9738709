// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/service/internal/admission"
)

// TCP serves plain TCP connections. It adds the flag -tcp, and calls handle on a new goroutine for each connection to
// that address. A node listens from when it is ready until it is asked to stop. While it is short of CPU, it accepts
// connections more slowly. It immediately closes connections beyond -max-connections.
//
// The context is like that of an HTTP request: it carries the node, and works with [UntilDrain]. The connection is
// closed when handle returns or panics, or during shutdown after -http-stop-timeout. Use package registry to give each
// connection a process and a key.
func TCP(handle func(ctx context.Context, conn net.Conn)) Option {
	return option(func(p *parts) { p.tcp = handle })
}

func (c *config) addTCP() {
	c.flags.StringVar(&c.tcp, "tcp", "127.0.0.1:9000", "the listen `address` for TCP clients [BANYAN_TCP]")
}

// acceptPause is the time after a failed accept, as when the process is out of file descriptors.
const acceptPause = time.Second

// listenTCP serves the TCP option until stop is called, which waits for the handlers.
func (in *instance) listenTCP(address string, stopTimeout time.Duration) (stop func(), err error) {
	s := in.s
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, inUse(err, "tcp")
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { // clients that a drain sends away must not come back
		select {
		case <-s.ending:
		case <-ctx.Done():
		}
		_ = listener.Close() // stop may have closed it
	}()
	go in.acceptTCP(ctx, listener) // exits with the listener
	return sync.OnceFunc(func() {
		_ = listener.Close()
		grace, release := context.WithTimeout(context.Background(), stopTimeout)
		defer release()
		s.tcpHandlers.Finish(grace, func(left int64) {
			s.warnUnfinished(left)
			cancel()
		})
	}), nil
}

func (in *instance) acceptTCP(ctx context.Context, listener net.Listener) {
	// Clients tend to connect all at once, after a crash. If a node that is short of CPU took them all, their first
	// calls would time out, and they would connect again without end.
	budget := &pressure.Of(in.s.Node).Accepts
	for budget.Wait(ctx.Done()) {
		conn, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			logqueue.Of(in.s.Node).Error("cannot accept a TCP connection, retrying", "error", err)
			backoff.Sleep(ctx, acceptPause)
		case !in.s.connections.Enter():
			conn.Close()
		default:
			go func() { // exits with ctx
				defer in.s.connections.Leave()
				defer conn.Close()
				in.serveTCP(ctx, conn)
			}()
		}
	}
}

// serveTCP calls the handler of a connection, which it closes when ctx is done.
func (in *instance) serveTCP(ctx context.Context, conn net.Conn) {
	s := in.s
	s.tcpHandlers.Add(1)
	defer s.tcpHandlers.Add(-1)
	ctx, cancel := context.WithCancel(s.requestContext(ctx))
	defer cancel()
	ctx = pressure.WithArrival(ctx, admission.Established(conn))

	context.AfterFunc(ctx, func() { _ = conn.Close() }) // the handler may have closed it
	if p := guard.Call(func() { in.parts.tcp(ctx, conn) }); p != nil {
		logqueue.Of(s.Node).Error("TCP handler panicked", "client", conn.RemoteAddr(), "panic", p.Value, "stack", p.Stack)
	}
}
