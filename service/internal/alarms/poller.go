// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// poller reads the database in the background, because the monitor's other sources must not wait for it.
type poller struct {
	running  atomic.Bool
	readings atomic.Pointer[[]sysmon.Reading] // of the last poll that succeeded: a failed one clears no alarm
}

// start begins a poll. Only the monitor calls it, and only while none is running.
func (p *poller) start(node *banyan.Node, timeout time.Duration, poll func(context.Context) ([]sysmon.Reading, error)) {
	p.running.Store(true)
	_, err := banyan.Go(node, func(self *banyan.Self) error {
		defer p.running.Store(false)
		ctx, cancel := context.WithTimeout(self.Context(), timeout)
		defer cancel()
		if list, err := poll(ctx); err == nil { // the database and the connections have alarms of their own
			p.readings.Store(&list)
		}
		return nil
	})
	if err != nil {
		p.running.Store(false)
	}
}

func (p *poller) last() []sysmon.Reading {
	if list := p.readings.Load(); list != nil {
		return *list
	}
	return nil
}
