// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
)

// row is one workload.
type row struct {
	mode     string
	roomSize int
}

const smallRoom = 30

func (r row) String() string { return fmt.Sprintf("%s-%d", r.mode, r.roomSize) }

// audience is the sockets of a row, and a publisher for each room.
type audience struct {
	row
	servers *servers
	prefix  string // of the rooms
	began   time.Time
	// reconnects makes sockets and publishers continue on a node that is ready, as in a deploy.
	reconnects bool
	down       atomic.Int64 // the node that a load balancer would avoid, or -1

	listeners []*listener
	published []int // by room; each publisher writes its own

	delivered   atomic.Int64
	connections atomic.Int64
	failure     atomic.Pointer[error]
}

// listener is one client. Its fields belong to its goroutine.
type listener struct {
	number    int
	cursor    string
	received  int
	latencies []time.Duration
}

func newAudience(s *servers, r row, sockets int) *audience {
	a := &audience{row: r, servers: s, prefix: rand.Text()[:8], began: time.Now(), published: make([]int, sockets/r.roomSize)}
	a.down.Store(-1)
	for i := range sockets {
		a.listeners = append(a.listeners, &listener{number: i})
	}
	return a
}

func (a *audience) fail(err error) { a.failure.CompareAndSwap(nil, &err) }

func (a *audience) err() error {
	if err := a.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (a *audience) url(turn int, action string, room int) string {
	if int64(turn%nodes) == a.down.Load() {
		turn += 1 + turn/nodes%(nodes-1)
	}
	return fmt.Sprintf("http://%s/%s/%s/%s-%d", a.servers.addrs[turn%nodes], action, a.mode, a.prefix, room)
}

// connect opens all sockets. The returned function closes them.
func (a *audience) connect(ctx context.Context) (disconnect func(), _ error) {
	ctx, cancel := context.WithCancel(ctx)
	var listening sync.WaitGroup
	disconnect = func() {
		cancel()
		listening.Wait()
	}
	for _, l := range a.listeners {
		conn, err := a.dial(ctx, l)
		if err != nil {
			return disconnect, err
		}
		listening.Go(func() { a.listen(ctx, l, conn) })
	}
	return disconnect, pause(ctx, time.Second) // until all have subscribed
}

func (a *audience) dial(ctx context.Context, l *listener) (*websocket.Conn, error) {
	conn, _, err := websocket.Dial(ctx, a.url(l.number, "socket", l.number/a.roomSize)+"?after="+l.cursor, nil)
	if err != nil {
		return nil, err
	}
	a.connections.Add(1)
	conn.SetReadLimit(-1)
	if a.servers.side == centrifugeSide {
		err = conn.Write(ctx, websocket.MessageText, []byte(`{"id":1,"connect":{}}`))
	}
	return conn, err
}

func (a *audience) listen(ctx context.Context, l *listener, conn *websocket.Conn) {
	for {
		err := a.read(ctx, l, conn)
		if !a.reconnects && ctx.Err() == nil {
			a.fail(fmt.Errorf("socket %d: %w", l.number, err))
			return
		}
		for err != nil {
			if pause(ctx, 100*time.Millisecond) != nil {
				return
			}
			conn, err = a.dial(ctx, l)
		}
	}
}

// read returns why the connection has ended.
func (a *audience) read(ctx context.Context, l *listener, conn *websocket.Conn) error {
	defer conn.CloseNow()
	defer context.AfterFunc(ctx, func() { _ = conn.CloseNow() })() // a context for each read would cost the client more
	var frame bytes.Buffer
	for {
		_, r, err := conn.Reader(context.Background())
		frame.Reset()
		if err == nil {
			_, err = frame.ReadFrom(r)
		}
		if err != nil {
			return err
		}
		for message := range bytes.Lines(frame.Bytes()) { // centrifuge may put several into a frame
			a.receive(l, message)
		}
	}
}

func (a *audience) receive(l *listener, message []byte) {
	number, err := strconv.Atoi(field(message, `"number":"`))
	if err != nil { // the reply to connect
		return
	}
	l.received++
	if number != l.received {
		a.fail(fmt.Errorf("socket %d got message %d in place of %d", l.number, number, l.received))
	}
	sent, _ := strconv.ParseInt(field(message, `"sent":"`), 10, 64) // a message with a number has it
	l.latencies = append(l.latencies, time.Since(a.began)-time.Duration(sent))
	l.cursor = field(message, `"cursor":"`)
	a.delivered.Add(1)
}

// field returns the text between a prefix and the next quote.
func field(message []byte, prefix string) string {
	_, rest, _ := bytes.Cut(message, []byte(prefix))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

var publishing = &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}

// publish has each room say messages at a fixed rate while more returns true, and waits for their deliveries.
func (a *audience) publish(ctx context.Context, deliveries int, more func() bool) error {
	interval := time.Duration(len(a.listeners)) * time.Second / time.Duration(deliveries)
	start := time.Now()
	var publishers sync.WaitGroup
	for room := range a.published {
		publishers.Go(func() {
			due := start.Add(interval * time.Duration(room) / time.Duration(len(a.published)))
			for ; pause(ctx, time.Until(due)) == nil && more() && a.err() == nil; due = due.Add(interval) {
				a.published[room]++
				a.say(ctx, room, due)
			}
		})
	}
	publishers.Wait()
	want := 0
	for _, n := range a.published {
		want += n * a.roomSize
	}
	for deadline := time.Now().Add(30 * time.Second); a.delivered.Load() < int64(want) && a.err() == nil; {
		if pause(ctx, 5*time.Millisecond) != nil || time.Now().After(deadline) {
			return errors.Join(ctx.Err(), fmt.Errorf("%d of %d messages were delivered", a.delivered.Load(), want))
		}
	}
	return a.err()
}

// say sends the next message of a room. Its latency counts from when it was due.
func (a *audience) say(ctx context.Context, room int, due time.Time) {
	number := a.published[room]
	body := fmt.Sprintf(`{"number":"%d","sent":"%d","user":"ann","text":"%s"}`, number, due.Sub(a.began), strings.Repeat("chat ", 16))
	for turn := room + number; ; turn++ {
		r, err := http.NewRequestWithContext(ctx, "POST", a.url(turn, "publish", room), strings.NewReader(body))
		if err == nil && a.reconnects {
			r.Header.Set("Idempotency-Key", strconv.Itoa(number))
		}
		if err == nil {
			err = send(r)
		}
		if err != nil && (!a.reconnects || pause(ctx, 100*time.Millisecond) != nil) {
			a.fail(err)
		} else if err != nil {
			continue
		}
		return
	}
}

func send(r *http.Request) error {
	response, err := publishing.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", r.URL, response.StatusCode, body)
	}
	return err
}
