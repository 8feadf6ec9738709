// SPDX-License-Identifier: Apache-2.0

// Package mixed is a handler that both computes and waits for I/O, and the server that it queries. The benchmarks of
// the runtime and of the service share it.
package mixed

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"
)

// QueryTime is how long the query of Handle takes.
const QueryTime = 50 * time.Millisecond

// Handle does about 2 ms of JSON work around a query on conn.
func Handle(conn net.Conn) error {
	if err := Work(); err != nil {
		return err
	}
	if err := Query(conn, QueryTime); err != nil {
		return err
	}
	return Work()
}

type item struct {
	ID    int
	Name  string
	Price float64
	Tags  []string
}

// items makes Work take about 1 ms. The amount is fixed, so that a handler that is preempted does no less.
const items = 400

var document = newDocument()

func newDocument() []item {
	all := make([]item, items)
	for i := range all {
		all[i] = item{ID: i, Name: "item-" + strconv.Itoa(i), Price: float64(i) / 4, Tags: []string{"new", "sale"}}
	}
	return all
}

// Work encodes and decodes a JSON document.
func Work() error {
	text, err := json.Marshal(document)
	if err != nil {
		return err
	}
	var decoded []item
	if err := json.Unmarshal(text, &decoded); err != nil {
		return err
	}
	if len(decoded) != items {
		return fmt.Errorf("decoded %d items, want %d", len(decoded), items)
	}
	return nil
}

// Dial connects to a server that runs Serve.
func Dial(addr string) (net.Conn, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	// Each run would otherwise leave thousands of ports in TIME_WAIT.
	if err := conn.(*net.TCPConn).SetLinger(0); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// Query asks the server to reply after delay, and blocks until it has. The request and the reply are both the delay
// in nanoseconds, as eight big-endian bytes.
func Query(conn net.Conn, delay time.Duration) error {
	var request, reply [8]byte
	binary.BigEndian.PutUint64(request[:], uint64(delay))
	if _, err := conn.Write(request[:]); err != nil {
		return fmt.Errorf("query: %w", err)
	}
	if _, err := io.ReadFull(conn, reply[:]); err != nil {
		return fmt.Errorf("query: %w", err)
	}
	if reply != request {
		return fmt.Errorf("query: got reply %x, want %x", reply, request)
	}
	return nil
}

// Serve answers queries until conn fails, and then closes it.
func Serve(conn net.Conn) {
	defer conn.Close()
	var request [8]byte
	for {
		if _, err := io.ReadFull(conn, request[:]); err != nil {
			return
		}
		time.Sleep(time.Duration(binary.BigEndian.Uint64(request[:])))
		if _, err := conn.Write(request[:]); err != nil {
			return
		}
	}
}
