// SPDX-License-Identifier: Apache-2.0

package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// sayEvery is how often a node announces itself unasked, which mends whatever was missed.
	sayEvery = 10 * time.Second
	// maxAddr is how long an address is, and most how many messages wait to be read.
	maxAddr = 300
	most    = 4096
	// flushFor is how long a server may take to answer what was sent.
	flushFor = 2 * time.Second
)

// Nodes finds the nodes that announce themselves on a subject of NATS, and announces this one. It is a cluster.Discovery and a
// cluster.Announcer. Who begins to look asks, and who is there answers at once.
type Nodes struct {
	// Conn is the program's connection. It stays the caller's, who closes it after the cluster has stopped. Made without
	// nats.MaxReconnects(-1) it gives up for good after some minutes without a server, and with it the discovery.
	Conn *nats.Conn
	// Subject is a cluster's own; Subject.who and Subject.here are used. Default "banyan.nodes".
	Subject string
}

func (n Nodes) subject(word string) string {
	s := n.Subject
	if s == "" {
		s = "banyan.nodes"
	}
	return s + "." + word
}

// subscribe gives the messages of a subject, as many as the channel has room for. The others are left out here: to a
// subscription by channel they would make the program's connection a slow consumer.
func (n Nodes) subscribe(word string, room int) (<-chan *nats.Msg, func(), error) {
	heard := make(chan *nats.Msg, room)
	sub, err := n.Conn.Subscribe(n.subject(word), func(m *nats.Msg) {
		select {
		case heard <- m:
		default:
		}
	})
	if err != nil {
		return nil, nil, fmt.Errorf("nats: subscribing to %s: %w", n.subject(word), err)
	}
	return heard, func() { _ = sub.Unsubscribe() }, nil
}

// refused is the error of a server that does not let this connection use the subjects. It closes nothing for that, and
// Subscribe and Publish have returned before it says so. The connection keeps its last error for ever, so the caller
// passes the one from before it subscribed.
func (n Nodes) refused(stale error) error {
	if !n.Conn.IsConnected() || n.Conn.FlushTimeout(flushFor) != nil {
		return nil // told elsewhere
	}
	err := n.Conn.LastError()
	if errors.Is(err, stale) { // each refusal is a new value
		return nil
	}
	if errors.Is(err, nats.ErrPermissionViolation) && (strings.Contains(err.Error(), n.subject("who")) || strings.Contains(err.Error(), n.subject("here"))) {
		return fmt.Errorf("nats: the connection's user must be allowed to publish and to subscribe to %s and %s: %w", n.subject("who"), n.subject("here"), err)
	}
	return nil
}

// Discover asks who is there, and finds whoever says so, until ctx ends. A server that has been away for ten seconds is an
// error.
func (n Nodes) Discover(ctx context.Context, found func([]string)) error {
	stale := n.Conn.LastError()
	heard, end, err := n.subscribe("here", most) // what does not fit is said again
	if err != nil {
		return err
	}
	defer end()
	again := time.NewTicker(sayEvery)
	defer again.Stop()
	for {
		if err := n.Conn.Publish(n.subject("who"), nil); err != nil {
			return fmt.Errorf("nats: asking on %s: %w", n.subject("who"), err)
		}
		if err := n.refused(stale); err != nil {
			return err
		}
		for asked := true; asked; {
			select {
			case m := <-heard:
				if len(m.Data) > 0 && len(m.Data) <= maxAddr {
					found([]string{string(m.Data)})
				}
			case <-again.C:
				if !n.Conn.IsConnected() {
					return fmt.Errorf("nats: no server can be asked: %w", cmp.Or(n.Conn.LastError(), nats.ErrDisconnected))
				}
				asked = false
			case <-ctx.Done():
				return nil
			}
		}
	}
}

// Announce says addr when somebody asks, and now and then, until ctx ends. A connection that is lost and comes back goes on.
func (n Nodes) Announce(ctx context.Context, addr string) error {
	stale := n.Conn.LastError()
	asked, end, err := n.subscribe("who", 1) // however many ask at once, one answer is heard by all
	if err != nil {
		return err
	}
	defer end()
	again := time.NewTicker(sayEvery)
	defer again.Stop()
	for answers := false; ; {
		if err := n.Conn.Publish(n.subject("here"), []byte(addr)); err != nil && n.Conn.IsClosed() {
			return fmt.Errorf("nats: %w", err)
		}
		if !answers {
			if err := n.refused(stale); err != nil {
				return err
			}
		}
		select {
		case <-asked:
			answers = true
		case <-again.C:
			answers = false
		case <-ctx.Done():
			return nil
		}
	}
}
