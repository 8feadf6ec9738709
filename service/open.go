// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
)

// Embedded is a node in a program that has its own server and its own main loop. See [Open].
type Embedded struct {
	*Service
	stop context.CancelFunc
	done chan struct{}
	err  error // set before done is closed
}

// Open starts a node and returns when it can take calls. Use it to embed a node in an existing HTTP or gRPC server:
//
//	node, err := service.Open(ctx, "shop", nil, carts)
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//	server := &http.Server{Handler: mux, BaseContext: func(net.Listener) context.Context {
//		return node.Context(context.Background())
//	}}
//
// The settings come from args and the environment, and parts are those of [Main]. ctx limits only the start, which in a
// new cluster waits for the other nodes. Unlike [Run], Open handles no signals and does not notify systemd.
func Open(ctx context.Context, name string, args []string, parts ...any) (*Embedded, error) {
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	e, running := &Embedded{stop: stop, done: make(chan struct{})}, make(chan *Service, 1)
	go func() { // exits when the node has stopped
		defer close(e.done)
		e.err = launch(life, name, args, parts, embedding(running))
	}()
	select {
	case e.Service = <-running:
		return e, nil
	case <-ctx.Done():
		return nil, errors.Join(fmt.Errorf("%s: open: %w", name, context.Cause(ctx)), e.Close())
	case <-e.done:
		if err := e.Close(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%s: open: the arguments ran a command, and started no node", name)
	}
}

func embedding(running chan<- *Service) parts { return parts{running: running} }

// Context returns a context derived from ctx that sends calls through this node. Use it in http.Server.BaseContext or
// in a gRPC interceptor.
func (e *Embedded) Context(ctx context.Context) context.Context { return e.requestContext(ctx) }

// Done returns a channel that is closed when the node has stopped: after Close, a failure, or "banyan node
// decommission".
func (e *Embedded) Done() <-chan struct{} { return e.done }

// Close drains the node and stops it. Stop your own server first. Close returns the error that stopped the node, if
// any, and can be called more than once.
func (e *Embedded) Close() error {
	e.stop()
	<-e.done
	return e.err
}
