// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

// RefusalBody is the body of the response to a request that is not admitted.
const RefusalBody = `{"error":"the node is overloaded","maybe":false}` + "\n"

// CheckAfter is the wait from which a request is dropped if its client has closed the connection. Before that, the
// client has probably closed only its sending side.
const CheckAfter = 50 * time.Millisecond

var refusalResponse = fmt.Appendf(nil, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\n"+
	"Retry-After: 1\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(RefusalBody), RefusalBody)

// pacedListener accepts slowly while refusals exceed their rate, or the node is short of CPU. Each connection costs a
// goroutine and buffers before its request can be queued.
//
// That moves the queue into the kernel, which has no time limit and keeps the connections of clients that have left.
// The listener discards both kinds without a pause, which costs only a few system calls.
type pacedListener struct {
	net.Listener
	life    context.Context // until Close
	cancel  context.CancelFunc
	budget  *pressure.Budget
	pace    *refusalPace
	refused *atomic.Uint64
	maxWait time.Duration // in the kernel
	// next is when the next connection is due. A throttled node oversleeps, and makes up for that.
	next time.Time
}

// Listener paces the connections of l. Unlike the other methods, it may be called before Start.
func (a *Control) Listener(l net.Listener, gauge *pressure.Gauge, queueTimeout time.Duration) net.Listener {
	life, cancel := context.WithCancel(context.Background())
	return &pacedListener{Listener: l, life: life, cancel: cancel, budget: &gauge.Accepts, pace: &a.pace, refused: &a.Refused,
		maxWait: max(queueTimeout/2, rampTime)}
}

func (l *pacedListener) Close() error {
	defer l.cancel()
	return l.Listener.Close()
}

func (l *pacedListener) Accept() (net.Conn, error) {
	now := time.Now()
	if delay := l.pace.acceptDelay(now); delay > 0 {
		wait := max(l.next.Sub(now), -refusalBurst) + delay
		l.next = now.Add(wait)
		sleep(l.life.Done(), wait)
	}
	l.budget.Wait(l.life.Done()) // if that is done, the listener is closed
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		switch s := stateOf(conn); {
		case s.hungUp && s.idle >= CheckAfter:
		case s.idle >= l.maxWait:
			l.refused.Add(1)
			respond(conn, refusalResponse)
		default:
			return conn, nil
		}
		conn.Close()
	}
}

// socketState is what the kernel knows about a connection. It is zero on systems that do not say.
type socketState struct {
	hungUp bool
	idle   time.Duration // since this side last sent data, or else since the connection was established
	silent time.Duration // since the client last sent data
}

// HungUp reports whether the client has closed a connection. net/http notices that only after the body has been read.
func HungUp(conn net.Conn) bool { return stateOf(conn).hungUp }

// Established returns when a connection was established, or a later time. Call it before the first write.
func Established(conn net.Conn) time.Time { return ago(stateOf(conn).idle) }

// Received returns when the latest data of a connection reached the kernel, or a later time.
func Received(conn net.Conn) time.Time { return ago(stateOf(conn).silent) }

// ago converts an age that the kernel has reported.
func ago(age time.Duration) time.Time {
	const kernelTick = 10 * time.Millisecond // at most; the kernel may round up
	return time.Now().Add(-max(age-kernelTick, 0))
}
