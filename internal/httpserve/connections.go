// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/sysmon"
)

// The connections of clients share the process's open files with the database and the cluster, which fail without them.
// So TCP and HTTP have one limit, which leaves a reserve.
//
// The health endpoints are on the HTTP port. A few surplus connections are therefore accepted there, for one request
// each. The oldest makes way for the next, so that idle ones cannot lock a probe out.
//
// Connections are not wrapped, because programs assert that they are a *net.TCPConn.

const (
	// The reserve is a sixteenth of the open files, but at least minReserve, and at most three quarters of them.
	// minReserve is for the database's two stores of up to 500 files, the surplus, listeners, and connections to peers.
	minReserve = 2*500 + maxSurplus + 56
	maxSurplus = 32
	// surplusTime is the least time that a surplus connection gets.
	surplusTime = 20 * time.Millisecond
	// sweepPause is the least time between two searches for hijacked connections that have been closed.
	sweepPause = 250 * time.Millisecond
	// alarmTime is how long the alarm lasts after the last refusal.
	alarmTime = 10 * time.Second
)

// Connections limits the connections of clients. It is safe for concurrent use.
type Connections struct {
	limit  int    // 0: none
	source string // of the limit
	remedy string
	left   chan struct{} // a surplus connection has closed

	mu   sync.Mutex
	open int // without the surplus
	// hijacked are counted in open. One that the program has leaked is still closed by the garbage collector.
	hijacked   []weak.Pointer[net.TCPConn]
	sweepAt    int // the length of hijacked at which it is swept in any case
	lastSweep  time.Time
	surplus    map[net.Conn]bool
	evictable  []surplusConn // those of surplus that are open, oldest first
	refused    int           // since the alarm was raised
	lastRefuse time.Time
}

type surplusConn struct {
	net.Conn
	accepted time.Time
}

// NewConnections returns the limit that -max-connections sets, or else the open files. With neither, there is none.
func NewConnections(flag, files int) *Connections {
	c := &Connections{left: make(chan struct{}, 1), surplus: map[net.Conn]bool{}}
	c.limit = DefaultLimit(files)
	c.source = fmt.Sprintf("the limit of %d open files, less a reserve of %d", files, files-c.limit)
	c.remedy = "Add nodes, or raise the hard limit of open files: ulimit -Hn, or LimitNOFILE under systemd."
	if flag > 0 {
		c.limit = flag
		c.source = "set by -max-connections"
		c.remedy = "Add nodes, or raise -max-connections."
	}
	return c
}

// DefaultLimit returns the most connections that leave the reserve of the open files, or 0 if those have no limit.
func DefaultLimit(files int) int { return files - min(max(files/16, minReserve), files-files/4) }

// Enter reports whether a TCP connection may stay. If so, call Leave when it has been closed.
func (c *Connections) Enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isFull() && time.Since(c.lastSweep) >= sweepPause {
		c.sweep()
	}
	if c.isFull() {
		c.countRefusal()
		return false
	}
	c.open++
	return true
}

// Leave is the reverse of Enter.
func (c *Connections) Leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open--
}

// isFull is called with mu held.
func (c *Connections) isFull() bool { return c.limit > 0 && c.open >= c.limit }

// countRefusal is called with mu held.
func (c *Connections) countRefusal() {
	if time.Since(c.lastRefuse) > alarmTime {
		c.refused = 0
	}
	c.refused++
	c.lastRefuse = time.Now()
}

// sweep stops counting the hijacked connections that have been closed. With mu held.
func (c *Connections) sweep() {
	before := len(c.hijacked)
	c.hijacked = slices.DeleteFunc(c.hijacked, func(p weak.Pointer[net.TCPConn]) bool { return isClosed(p.Value()) })
	c.open -= before - len(c.hijacked)
	c.sweepAt = 2*len(c.hijacked) + maxSurplus
	c.lastSweep = time.Now()
}

func isClosed(conn *net.TCPConn) bool {
	if conn == nil {
		return true
	}
	raw, err := conn.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// listener limits the connections of an HTTP server: see Server.Limit.
func (c *Connections) listener(l net.Listener) net.Listener {
	life, cancel := context.WithCancel(context.Background())
	return &limitedListener{l, c, life, cancel}
}

type limitedListener struct {
	net.Listener
	c      *Connections
	life   context.Context // until Close
	cancel context.CancelFunc
}

func (l *limitedListener) Close() error {
	defer l.cancel()
	return l.Listener.Close()
}

func (l *limitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || l.c.Enter() {
		return conn, err
	}
	for wait := l.c.addSurplus(conn); wait > 0; wait = l.c.addSurplus(conn) {
		select {
		case <-l.c.left:
		case <-time.After(wait):
		case <-l.life.Done():
			conn.Close()
			return nil, net.ErrClosed
		}
	}
	return conn, nil
}

// addSurplus returns 0, or how long to wait until the oldest surplus connection can be evicted.
func (c *Connections) addSurplus(conn net.Conn) (wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.evictable) >= maxSurplus {
		oldest := c.evictable[0]
		if wait := surplusTime - time.Since(oldest.accepted); wait > 0 {
			return wait
		}
		oldest.Close()
		c.evictable = slices.Delete(c.evictable, 0, 1)
	}
	c.surplus[conn] = true
	c.evictable = append(c.evictable, surplusConn{conn, time.Now()})
	return 0
}

// isSurplus reports whether listener has accepted a connection beyond the limit.
func (c *Connections) isSurplus(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.surplus[conn]
}

// connState is for the server of listener.
func (c *Connections) connState(conn net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch tcp, _ := conn.(*net.TCPConn); {
	case c.surplus[conn]:
		delete(c.surplus, conn)
		c.evictable = slices.DeleteFunc(c.evictable, func(s surplusConn) bool { return s.Conn == conn })
		pace.Poke(c.left)
	case state == http.StateHijacked && tcp != nil:
		c.hijacked = append(c.hijacked, weak.Make(tcp))
		if len(c.hijacked) >= c.sweepAt {
			c.sweep()
		}
	default:
		c.open--
	}
}

const tooManyConnections sysmon.Kind = "too many connections"

// Watch raises an alarm while connections are refused.
func (c *Connections) Watch(m *sysmon.Monitor) { m.AddSource(c.readings) }

func (c *Connections) readings(now time.Time) []sysmon.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastRefuse) > alarmTime {
		return nil
	}
	text := fmt.Sprintf("the node has refused %d connections beyond its limit of %d, which is %s", c.refused, c.limit, c.source)
	return []sysmon.Reading{{Kind: tooManyConnections, On: "clients", Over: true, Text: text, Advice: c.remedy}}
}
