// SPDX-License-Identifier: Apache-2.0

package servicehook

import (
	"context"
	"net"
	"net/http"
	"reflect"
)

// Parts is the parsed arguments of service.Main.
type Parts[S, P, O any] struct {
	Placed      []P
	NodeOptions []O
	Provided    []reflect.Type // by service.Provide
	// New returns an instance that has not started. The service must have its node, cluster and database.
	New func(s S, placed []P) Instance
}

// Instance is what a service runs on top of the database of one node. To shut it down, call BeginShutdown, drain the
// node, cancel the context of Start, wait for requests, and call Stop. Call Release after the node has stopped.
type Instance interface {
	// Start runs Provide and Before, starts the placed processes, and runs Start and HTTP. The caller must call Stop,
	// also after an error.
	Start(ctx context.Context) error
	// Handler returns the routes and the health endpoints, or nil if the service has no HTTP option.
	Handler() http.Handler
	// TCPHandler returns the function that serves one connection, or nil if the service has no TCP option.
	TCPHandler() func(context.Context, net.Conn)
	// Exited receives a value when something that Before started has exited.
	Exited() <-chan struct{}
	// BeginShutdown begins to close the streams. It must be called at most once.
	BeginShutdown()
	// Stop stops what Start started, in reverse order.
	Stop() error
	// Release removes the node's dependencies.
	Release()
}

// Copies is the default of db.Options.Copies in a service.
const Copies = 5
