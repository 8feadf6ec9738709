// SPDX-License-Identifier: Apache-2.0

package boottest

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/banyan-go/banyan/boot/internal/lifecycle"
)

const (
	startTime = 30 * time.Second // in which a request waits for a port to open
	dialPause = 10 * time.Millisecond
)

// startup records which ports one incarnation of a node has opened. A port that has closed again refuses requests.
type startup struct {
	running context.Context // done when the node is stopped or killed
	began   time.Time
	opened  sync.Map // has the ports as keys
}

// trackStart begins the startup of a node, and returns the listener for its program.
func (s *Sim) trackStart(running context.Context, name string, listen lifecycle.Listener) lifecycle.Listener {
	start := &startup{running: running, began: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starts[name] = start
	return func(address string) (net.Listener, error) {
		listener, err := listen(address)
		_, port, _ := net.SplitHostPort(address) // listen reports an invalid address
		start.opened.Store(port, true)
		return listener, err
	}
}

func (s *Sim) mayListenLater(name, port string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := s.starts[name]
	_, opened := start.opened.Load(port)
	return !opened && start.running.Err() == nil && time.Since(start.began) < startTime
}
