// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/gate"
	"github.com/banyan-go/banyan/dist/internal/handshake"
)

// accept takes connections until Close.
func (t *Transport) accept() {
	defer t.wg.Done()
	for {
		conn, err := t.listener.Accept()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			// Out of file descriptors, or a connection that was gone already.
			timer := time.NewTimer(20 * time.Millisecond)
			select {
			case <-timer.C:
			case <-t.ctx.Done():
				timer.Stop()
			}
			continue
		}
		if err := t.take(conn, gate.Addr(conn.RemoteAddr())); err != nil {
			t.stats.refused.Add(1)
			conn.Close()
			if err == errStopped {
				return
			}
			t.logRefused("", conn, err)
		}
	}
}

var (
	// errCrowded: those who are in the handshake do not leave it, although their connections were closed.
	errCrowded = errors.New("too many pending handshakes")
	// errSentAway: a caller was in the handshake for longest when there was no room for others.
	errSentAway = errors.New("dist: closed an idle handshake to admit other connections; is it a health check?")
)

// take lets a caller into the handshake. If that is full, who has been silent in it for longest must go.
func (t *Transport) take(conn net.Conn, addr string) error {
	full := false
	select {
	case t.pending <- struct{}{}:
	default:
		full = true
	}
	v := t.admission.enter(conn, addr, full)
	if full {
		timer := time.NewTimer(time.Second)
		defer timer.Stop()
		select {
		case t.pending <- struct{}{}:
		case <-timer.C:
			t.admission.leave(v, "", errCrowded)
			return errCrowded
		}
	}
	if !t.track(conn) {
		<-t.pending
		return errStopped
	}
	t.wg.Add(1)
	go t.answer(v)
	return nil
}

// answer takes one caller through the handshake.
func (t *Transport) answer(v *visitor) {
	conn := v.conn
	defer t.wg.Done()
	defer func() { <-t.pending }()
	defer t.untrack(conn)
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.SetupTime)
	defer cancel()
	deadline, _ := ctx.Deadline()
	conn.SetDeadline(deadline)
	side := t.side("")
	defer t.admission.ask(side.Challenge)()
	c := call{t: t, visitor: v, machine: handshake.NewAcceptor(side)}
	c.machine.GiveName = drawName
	var err error
	if c.conn, err = t.secure(conn, ""); err == nil {
		if err = shakeTLS(ctx, c.conn); err == nil {
			err = c.run(ctx)
		}
	}
	if errors.Is(err, net.ErrClosed) && ctx.Err() == nil {
		err = errSentAway
	}
	t.admission.leave(v, nameOf(c.machine.Peer()), err)
	if err != nil {
		conn.Close()
		t.stats.refused.Add(1)
		if t.ctx.Err() == nil && !errors.Is(err, handshake.ErrClosed) && !errors.Is(err, errYielded) {
			t.logRefused(c.machine.Peer().Name, conn, err)
		}
	}
	// Our own attempt may wait for this call. If there is a link now, it has ended already.
	t.mu.Lock()
	if n := t.nodes[nameOf(c.machine.Peer())]; n != nil && n.attempt != nil {
		n.attempt.retry()
	}
	t.mu.Unlock()
}

// logRefused tells of a caller that was refused, at most once a second: Stats has the number.
func (t *Transport) logRefused(name string, conn net.Conn, err error) {
	now := time.Now().UnixNano()
	last := t.refusedAt.Load()
	if now-last < int64(time.Second) || !t.refusedAt.CompareAndSwap(last, now) {
		return
	}
	t.port.Logger().Warn("a node was refused", "peer", name, "address", conn.RemoteAddr().String(), "error", err)
}

// call is one caller in the handshake.
type call struct {
	t       *Transport
	conn    net.Conn
	machine *handshake.Acceptor
	visitor *visitor
	old     *link // the link that the caller was told of by alive
}

// run returns nil when the link is up.
func (c *call) run(ctx context.Context) error {
	for {
		msg, err := readMessage(c.conn)
		if err != nil {
			if isEOF(err) {
				return handshake.ErrClosed
			}
			return err
		}
		out, ev, err := c.machine.Receive(msg)
		if ev == handshake.Named {
			var status handshake.Status
			if err = c.wait(ctx); err != nil {
				return err
			}
			if err = c.admit(); err != nil {
				out = c.machine.Decide(handshake.StatusNotAllowed)
			} else if status, err = c.decide(ctx); err == nil {
				out = c.machine.Decide(status)
				if status == handshake.StatusNOK {
					err = errYielded
				}
			}
		}
		if len(out) > 0 {
			if werr := writeMessage(c.conn, out...); err == nil {
				err = werr
			}
		}
		if err != nil {
			return err
		}
		if ev == handshake.Proven {
			return c.proven(ctx)
		}
	}
}

// wait slows a caller that is not known, if too many of its address have shown wrong cookies.
func (c *call) wait(ctx context.Context) error {
	d := c.t.admission.waits(c.visitor, nameOf(c.machine.Peer()))
	if d == 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// admit reports why a caller of that name is not wanted. From here on the machine knows the cookie that it must prove.
func (c *call) admit() error {
	name := c.machine.Peer().Name
	if !c.t.admission.allowed(banyan.Atom(name)) {
		return fmt.Errorf("%w: %.64q", ErrNotAllowed, name)
	}
	if err := c.t.checkProtocol(c.machine.Peer()); err != nil {
		return err
	}
	c.machine.SetCookies(c.t.admission.cookiesOf(banyan.Atom(name)))
	return c.t.checkPeerName(c.conn, name)
}

// decide compares the caller with what else we have to do with that node.
func (c *call) decide(ctx context.Context) (handshake.Status, error) {
	t, name := c.t, nameOf(c.machine.Peer())
	for {
		t.mu.Lock()
		n := t.nodes[name]
		if n == nil || (n.link == nil && n.attempt == nil) {
			t.mu.Unlock()
			return handshake.StatusOK, nil
		}
		if l := n.link; l != nil {
			if l.alive() && n.attempt != nil && (l.via != "" || n.attempt.renews == l) && c.yield(n.attempt, name) == handshake.StatusNOK {
				t.mu.Unlock() // both look for something better than this link, and ours goes on
				return handshake.StatusNOK, nil
			}
			t.mu.Unlock()
			if l.alive() {
				c.old = l
				return handshake.StatusAlive, nil
			}
			select {
			case <-l.gone:
				continue
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}
		defer t.mu.Unlock()
		return c.yield(n.attempt, name), nil
	}
}

// yield settles two attempts that cross: the one of the node with the greater name goes on. But once the peer has our
// digest it may be the end that has a link already, and ours goes on. (OTP does not get there: it does not dial a node
// that is calling it. We do, since everybody can claim to be that node.) Call with mu held.
func (c *call) yield(a *attempt, name banyan.Atom) handshake.Status {
	if a.again == nil {
		// An attempt without a connection may hang for long: the straight way is cut, or the peer has a new address.
		if (c.t.name > name || a.proving) && a.conn != nil {
			return handshake.StatusNOK
		}
		a.yield()
		if a.conn != nil {
			a.conn.Close()
		}
	}
	return handshake.StatusOKSimultaneous
}

// proven makes the link. Only now may an older one be cut: before, anybody could have been the caller.
func (c *call) proven(ctx context.Context) error {
	t, name := c.t, nameOf(c.machine.Peer())
	t.admission.settle(c.visitor)
	t.countProven(name, 1)
	defer t.countProven(name, -1)
	if err := c.awaitAttempt(ctx, name); err != nil {
		return err
	}
	if c.old != nil {
		c.old.fail(errReplaced)
	}
	l := t.newLink(c.conn, c.machine.Peer())
	if err := t.up(ctx, l, c.old); err != nil {
		return err
	}
	err := writeMessage(c.conn, c.machine.Ack())
	c.conn.SetDeadline(time.Time{})
	if err != nil {
		l.fail(err)
	}
	l.run()
	return nil
}

// countProven changes node.proven.
func (t *Transport) countProven(name banyan.Atom, by int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.get(name).proven += by
	t.tidy(name)
}

// awaitAttempt waits for the handshake of an attempt that has begun since decide, if ours is the greater name. OTP gives
// up its call when it reads that name: if we then gave up our attempt for the call, there would be no link.
// errYielded: the attempt has made the link.
func (c *call) awaitAttempt(ctx context.Context, name banyan.Atom) error {
	t := c.t
	var over chan struct{}
	t.mu.Lock()
	if a := t.nodes[name].attempt; a != nil && a.conn != nil && a.again == nil && t.name > name {
		over = a.handshakeOver
	}
	t.mu.Unlock()
	if over == nil {
		return nil
	}
	select {
	case <-over:
	case <-ctx.Done():
		return ctx.Err()
	}
	if l := t.linkTo(name); l != nil && l != c.old {
		return errYielded
	}
	return nil
}
