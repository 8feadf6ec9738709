// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"os"
	"os/signal"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/logqueue"
)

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
		if s.ready.Load() {
			s.drain(s.Node.Context(life), grace, came)
		}
	}()
	return life, stop
}

func (s *Service) beginShutdown() {
	close(s.ending)
	s.streams.stop()
	s.gateway.Load().StopAccepting()
}

func (s *Service) drain(ctx context.Context, grace time.Duration, abort <-chan os.Signal) {
	dbHooks.SetStopping(s.DB, true) // nodes that stop together wait for each other, also without a drain
	if grace == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	go func() {
		select {
		case <-abort:
			logqueue.Of(s.Node).Warn("second signal received, stopping without a complete drain")
			cancel()
		case <-ctx.Done():
		}
	}()
	if s.alone() {
		s.finishRequests(ctx)
		return
	}
	logqueue.Of(s.Node).Info("draining", "grace", grace)
	if err := s.Cluster.Drain(ctx); err != nil {
		logqueue.Of(s.Node).Error("drained in part", "error", err)
	}
}

// finishRequests is the last step of a drain.
func (s *Service) finishRequests(ctx context.Context) {
	s.streams.drain(ctx)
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
