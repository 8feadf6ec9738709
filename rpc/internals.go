// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
)

// internals is what the other packages of this module may use: see package friend. Server grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// KeepRunning starts s on n, and restarts it after each exit until Server.Stop is called or the node stops.
func (internals) KeepRunning(s *Server, n *banyan.Node) error {
	ctx, cancel := context.WithCancel(context.Background())
	start := func() (banyan.PID, error) { return s.launch(n, nil) }
	wait, err := friend.Of[banyan.Node]().KeepRunning(ctx, n, string(rexName), start)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopRestarts = func() {
		cancel()
		wait()
	}
	return err
}

// gate decides about a call. It returns a reason, which the caller gets as an error, or else a function to call
// afterwards.
type gate = func(registered bool) (leave func(), reason any)

// SetGate passes all calls through g, except those of the functions that are registered now. Call it before s starts.
func (internals) SetGate(s *Server, g gate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gate = g
	for k, f := range s.functions {
		f.ungated = true
		s.functions[k] = f
	}
}

// Invoke calls a function in the process of req, which the caller kills at the deadline of ctx. It returns the result
// as it is. invalid says that the function has not been called: it does not exist, or an argument does not fit.
func (internals) Invoke(ctx context.Context, s *Server, req Request) (value any, invalid bool, err error) {
	f, registered := s.find(req.key())
	if !registered {
		return nil, true, fmt.Errorf("the service has no function %.200s: register it with Service.RPC", req.key())
	}
	c := newCall(req)
	c.deadline, _ = ctx.Deadline()
	friend.Of[banyan.Node]().Paced(req.Self, f.pace)
	if p := guard.Call(func() { value, err = f.invoke(c) }); p != nil {
		return nil, false, (*banyan.PanicError)(p)
	}
	return value, c.bad != nil, err
}

// stopRestarting undoes KeepRunning, and waits for a restart in progress.
func (s *Server) stopRestarting() {
	s.mu.RLock()
	stop := s.stopRestarts
	s.mu.RUnlock() // a restart needs mu
	if stop != nil {
		stop()
	}
}
