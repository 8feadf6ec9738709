// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// proxyNoticeTime is how long a node behind a proxy keeps serving after it has begun to fail its readiness check. The
// configuration in docs/deployment.md needs three checks, 300 ms apart. If the node stopped sooner, the proxy could
// send a request on a connection that is being closed, or to the next process while that is starting.
const proxyNoticeTime = 1200 * time.Millisecond

var errDrainTimedOut = errors.New("the drain has not finished in time, so calls may have failed: raise -drain, or shorten long handlers")

// watchSignals drains the node when parent is done or a signal arrives, and then cancels life. A second signal cancels
// it at once. After stop, signals have their default effect again.
func (s *Service) watchSignals(parent context.Context, grace time.Duration, signals []os.Signal, systemd notifier) (
	life context.Context, stop func(),
) {
	life, stop = context.WithCancel(context.WithoutCancel(parent))
	came := make(chan os.Signal, 2)
	if len(signals) > 0 { // to Notify, none means all
		signal.Notify(came, signals...)
	}
	go func() {
		defer stop()
		defer signal.Stop(came)
		select {
		case <-life.Done():
			return
		case <-parent.Done():
		case <-came:
		}
		s.beginShutdown()
		_ = systemd.send("STOPPING=1\nSTATUS=draining") // it sees the exit anyway
		graceful, abort := context.WithCancel(life)
		defer abort()
		go s.abortOnSignal(graceful, came, abort)
		noticed := time.Now().Add(proxyNoticeTime)
		if s.ready.Load() {
			s.drain(s.Node.Context(graceful), grace)
		}
		if s.proxied.Load() {
			backoff.Sleep(graceful, time.Until(noticed))
		}
	}()
	return life, stop
}

// abortOnSignal returns when ctx is done.
func (s *Service) abortOnSignal(ctx context.Context, signals <-chan os.Signal, abort func()) {
	select {
	case <-signals:
		if s.ready.Load() {
			logqueue.Of(s.Node).Warn("second signal received, stopping without a complete drain")
		}
		abort()
	case <-ctx.Done():
	}
}

func (s *Service) beginShutdown() {
	close(s.ending)
	s.streams.Stop()
	s.gateway.Load().StopAccepting()
}

func (s *Service) drain(ctx context.Context, grace time.Duration) {
	dbHooks.SetStopping(s.DB, true) // nodes that stop together wait for each other, also without a drain
	if grace == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if s.alone() {
		s.finishRequests(ctx)
		return
	}
	logqueue.Of(s.Node).Info("draining", "grace", grace)
	if err := s.Cluster.Drain(ctx); err != nil {
		logqueue.Of(s.Node).Error("drained in part", "error", err)
		s.drainTimedOut.Store(errors.Is(ctx.Err(), context.DeadlineExceeded))
	}
}

// finishRequests is the last step of a drain.
func (s *Service) finishRequests(ctx context.Context) {
	s.streams.Drain(ctx)
	s.gateway.Load().Finish(ctx)
}

// alone reports whether no other node could take over this one's work.
func (s *Service) alone() bool {
	for m := range s.Cluster.Members() {
		if m.Name != s.Node.Name() && m.Usable() {
			return false
		}
	}
	return true
}

// decommissioned is closed when the node has been removed from the database and has left its cluster.
func (s *Service) decommissioned(ctx context.Context) <-chan struct{} {
	done := make(chan struct{})
	go func() { // exits with ctx
		select {
		case <-ctx.Done():
			return
		case <-dbHooks.Removed(s.DB):
		}
		poll := time.NewTicker(200 * time.Millisecond)
		defer poll.Stop()
		for s.Cluster.Self().State != cluster.Left {
			select {
			case <-ctx.Done():
				return
			case <-poll.C:
			}
		}
		close(done)
	}()
	return done
}

func (s *Service) stopping() bool {
	select {
	case <-s.ending:
		return true
	default:
		return false
	}
}
