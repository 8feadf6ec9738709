// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// The sizes of the pools and connectTime are the defaults of contrib/postgres.
const (
	connections      = 6
	snapshots        = 4
	leaseConnections = 2
	connectTime      = 2 * time.Second

	// A healthy network takes between latency and twice that, in each direction.
	latency = 150 * time.Microsecond
	// retransmission is the interval at which a packet tries to cross a network that is cut.
	retransmission = 200 * time.Millisecond
	// latestArrival bounds the delay of a request whose connection is gone.
	latestArrival = 2 * time.Second
)

var (
	errBroken     = errors.New("connection reset by peer")
	errNoListener = errors.New("connection refused")
	errClosed     = errors.New("the client is closed")
)

// slots limits concurrent uses.
type slots chan struct{}

// take gives up while a quarter of the time of ctx is left.
func (s slots) take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	default:
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: all connections are in use: %w", external.ErrNotApplied, ctx.Err())
	}
}

type pool struct {
	slots slots
	idle  []*connection // guarded by the mu of the server
}

// connection belongs to one goroutine at a time.
type connection struct {
	client *Client
	pool   *pool
	epoch  int
	err    error // that has ended it
}

// acquire returns an idle connection or a new one. Its errors match external.ErrNotApplied.
func (c *Client) acquire(ctx context.Context, p *pool) (*connection, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", external.ErrNotApplied, err)
	}
	if err := p.slots.take(ctx); err != nil {
		return nil, err
	}
	if conn := c.takeIdle(p); conn != nil {
		return conn, nil
	}
	conn, err := c.connect(ctx, p)
	if err != nil {
		<-p.slots
		return nil, fmt.Errorf("%w: %w", external.ErrNotApplied, err)
	}
	return conn, nil
}

func (c *Client) takeIdle(p *pool) *connection {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 || c.life.Err() != nil {
		return nil
	}
	conn := p.idle[last]
	p.idle = p.idle[:last]
	return conn
}

func (c *Client) connect(ctx context.Context, p *pool) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	if _, err := c.travel(ctx); err != nil {
		return nil, err
	}
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faultOf(c.host).Down {
		return nil, errNoListener
	}
	c.system = s.timeline.System
	if s.timeline.Number < c.latest[c.system] {
		return nil, external.ErrSuperseded
	}
	c.latest[c.system] = s.timeline.Number
	return &connection{client: c, pool: p, epoch: s.epoch}, nil
}

func (conn *connection) release() {
	s := conn.client.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if conn.err == nil {
		conn.pool.idle = append(conn.pool.idle, conn)
	} else if !errors.Is(conn.err, context.Canceled) { // the others are probably dead too
		conn.pool.idle = nil
	}
	<-conn.pool.slots
}

func (c *Client) sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.life.Done():
		return errClosed
	}
}

// travel waits while a packet crosses the network. After an error, left is the latency that it has yet to pass.
func (c *Client) travel(ctx context.Context) (left time.Duration, err error) {
	s := c.server
	for {
		s.mu.Lock()
		f := s.faultOf(c.host)
		delay := latency + s.upTo(latency+f.Latency)
		s.mu.Unlock()
		if !f.Unreachable {
			arrival := time.Now().Add(delay)
			err := c.sleep(ctx, delay)
			return time.Until(arrival), err
		}
		if err := c.sleep(ctx, retransmission); err != nil {
			return 0, err
		}
	}
}

// fate is what Fault.Loss does to a request.
type fate int

const (
	answered fate = iota
	requestLost
	requestLate
	replyLost
)

// send has the server call apply with its mu held, at most once. After an error it may have done so, or may yet.
func (conn *connection) send(ctx context.Context, apply func()) error {
	if conn.err == nil {
		conn.err = conn.exchange(ctx, apply)
	}
	return conn.err
}

func (conn *connection) exchange(ctx context.Context, apply func()) error {
	c, s := conn.client, conn.client.server
	if c.life.Err() != nil {
		return errClosed
	}
	deliver := func() { conn.ifOpen(apply) }
	if left, err := c.travel(ctx); err != nil {
		c.deliverLater(left, deliver)
		return err
	}
	s.mu.Lock()
	outcome, silent, delay := answered, false, time.Duration(0)
	if s.random.Float64() < s.faultOf(c.host).Loss {
		outcome = []fate{requestLost, requestLate, replyLost, replyLost}[s.random.IntN(4)]
		silent = s.random.IntN(8) == 0
		delay = s.upTo(latestArrival >> s.random.IntN(14)) // often as short as a round trip, to race with Settle
	}
	s.mu.Unlock()
	switch outcome {
	case answered:
		return conn.answer(ctx, apply)
	case requestLate:
		c.deliverLater(delay, deliver)
	case replyLost:
		deliver()
	}
	if silent {
		const keepAlive = 15 * time.Second
		return errors.Join(errBroken, c.sleep(ctx, keepAlive))
	}
	return errBroken
}

func (conn *connection) answer(ctx context.Context, apply func()) error {
	if !conn.ifOpen(apply) {
		return errBroken
	}
	if _, err := conn.client.travel(ctx); err != nil {
		return err
	}
	if !conn.ifOpen(func() {}) {
		return errBroken
	}
	return nil
}

// ifOpen calls f with the mu of the server held, if that still has the connection.
func (conn *connection) ifOpen(f func()) bool {
	s := conn.client.server
	s.mu.Lock()
	defer s.mu.Unlock()
	open := conn.epoch == s.epoch && !s.faultOf(conn.client.host).Down
	if open {
		f()
	}
	return open
}

// deliverLater delivers a request whose caller no longer waits.
func (c *Client) deliverLater(delay time.Duration, deliver func()) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faultOf(c.host).Unreachable {
		s.held = append(s.held, heldRequest{c.host, deliver})
	} else {
		time.AfterFunc(delay, deliver)
	}
}
