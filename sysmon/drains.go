// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"sync"

	"github.com/banyan-go/banyan"
)

// drains collects the peers that announce a drain between two looks. An idle node drains and disconnects in less time
// than that, and Node.Draining does not know a peer that is gone.
type drains struct {
	listener banyan.PID // used only by the monitor's goroutine

	mu        sync.Mutex
	announced map[banyan.Atom]bool // since the last look; false if the peer has canceled its drain
}

// drainListener is the process that hears the announcements.
type drainListener struct{ of *drains }

// Info records an announcement.
func (l *drainListener) Info(_ *banyan.Self, m any) error {
	if said, ok := m.(banyan.NodeDraining); ok {
		l.of.mu.Lock()
		defer l.of.mu.Unlock()
		if l.of.announced == nil {
			l.of.announced = map[banyan.Atom]bool{}
		}
		l.of.announced[said.Node] = said.On
	}
	return nil
}

// listen starts the listener, unless it is running.
func (d *drains) listen(n *banyan.Node) {
	if _, lives := n.Info(d.listener); lives {
		return
	}
	ref, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*drainListener, error) {
		self.MonitorNodes(true)
		return &drainListener{of: d}, nil
	})
	if err != nil {
		return // the node stops, or is full: the next look tries again
	}
	d.listener = ref.PID()
}

// take returns the last announcement of each peer since the previous call.
func (d *drains) take() map[banyan.Atom]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	announced := d.announced
	d.announced = nil
	return announced
}

func (d *drains) stop(n *banyan.Node) {
	if _, lives := n.Info(d.listener); lives {
		_ = banyan.SendExit(n.Context(context.Background()), d.listener, banyan.ErrShutdown) // it may have just ended
	}
}
