// SPDX-License-Identifier: Apache-2.0

package freeport

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
)

// The ports are below those that systems give out by themselves (Linux from 32768 on, others from 49152). One of those
// can go to another listener, or to an outgoing connection, before its user listens there.
const (
	First = 12000
	Last  = 31999
)

// Reserve finds a port that nobody uses. No other caller gets it, in this program or another one, until lock is closed:
// it listens at the port above.
func Reserve() (port int, lock io.Closer, err error) {
	for range 1000 {
		port = First + 2*rand.IntN((Last+1-First)/2)
		lock, err = listen(port + 1)
		if err != nil {
			continue
		}
		var probe io.Closer
		probe, err = listen(port)
		if err == nil {
			probe.Close()
			return port, lock, nil
		}
		lock.Close()
	}
	return 0, nil, fmt.Errorf("no free port of loopback: %w", err)
}

// Find is Reserve without a lock, for who listens soon.
func Find() (int, error) {
	port, lock, err := Reserve()
	if err != nil {
		return 0, err
	}
	return port, lock.Close()
}

func listen(port int) (io.Closer, error) { return net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)) }
