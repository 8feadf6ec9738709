// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/banyan-go/banyan/internal/logqueue"
)

// notifier sends states to systemd, as sd_notify(3) does. Its value is NOTIFY_SOCKET; "" sends nothing.
type notifier string

func systemd() notifier { return notifier(os.Getenv("NOTIFY_SOCKET")) }

func (n notifier) send(state string) error {
	if n == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", string(n)) // package net knows the "@" of an abstract socket
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(state))
	return err
}

// notifyWhenReady reports readiness at the moment when /health/ready does, so that "systemctl restart" returns when the
// next node may be restarted.
func (s *Service) notifyWhenReady(ctx context.Context, n notifier) {
	poll := time.NewTicker(200 * time.Millisecond)
	defer poll.Stop()
	for n != "" {
		check, cancel := context.WithTimeout(ctx, 2*time.Second)
		why := s.Ready(check)
		cancel()
		state := "READY=1\nSTATUS=ready"
		if why != nil {
			state = "STATUS=not ready: " + oneLine(why.Error())
		}
		if err := n.send(state); err != nil && why == nil {
			logqueue.Of(s.Node).Warn("systemd was not notified", "error", err)
		}
		if why == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.C:
		}
	}
}

// waitsFor records a phase of the start, for readiness and for systemd.
func (s *Service) waitsFor(what string, n notifier) {
	s.waiting.Store(&what)
	_ = n.send("STATUS=waiting for " + what) // notifyWhenReady reports a failure
}
