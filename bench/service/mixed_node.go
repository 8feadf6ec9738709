// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"os"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/bench/internal/mixed"
)

// queryAddrVariable passes the address of the query server to the nodes.
const queryAddrVariable = "BENCH_QUERY_ADDR"

// idleQueryConns is a node's connection pool. It has capacity for every entity, so no handler waits for a connection.
var idleQueryConns = make(chan net.Conn, mixedKeys)

// mixedIncrement does 2 ms of JSON work around a query of 50 ms, and increments the counter.
type mixedIncrement struct{}

func (mixedIncrement) Call(c *counter, _ *banyan.Self) (int64, error) {
	conn, err := takeQueryConn()
	if err != nil {
		return 0, err
	}
	if err := mixed.Handle(conn); err != nil {
		conn.Close()
		return 0, err
	}
	select {
	case idleQueryConns <- conn:
	default:
		conn.Close()
	}
	c.Value++
	return c.Value, nil
}

func takeQueryConn() (net.Conn, error) {
	select {
	case conn := <-idleQueryConns:
		return conn, nil
	default:
		return mixed.Dial(os.Getenv(queryAddrVariable))
	}
}
