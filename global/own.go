// SPDX-License-Identifier: Apache-2.0

package global

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
)

// noRoom: a mailbox, a link or a node had no room for the moment. What could not be sent is still to be done.
func noRoom(err error) bool {
	return errors.Is(err, banyan.ErrMailboxFull) || errors.Is(err, banyan.ErrLinkFull) || errors.Is(err, banyan.ErrNodeBusy)
}

// again is how long to wait before something is tried again for which there was no room.
func again(times int) time.Duration { return backoff.Nth(times, 10*time.Millisecond, time.Second) }

// askServer asks this node's name server, for the processes that work for it: what may be asked twice. That it is slow,
// or has no room, is no reason for them to end, as it would end with them.
func askServer[R any, Q banyan.Query[*server, R]](self *banyan.Self, q Q) (R, error) {
	for times := 0; ; times++ {
		r, err := banyan.Call[*server, R](self, server1, q)
		if err == nil || !noRoom(err) && !errors.Is(err, banyan.ErrTimeout) {
			return r, err
		}
		if err := pause(self, again(times)); err != nil {
			return r, err
		}
	}
}

// tellServer is askServer for what needs no answer.
func tellServer[M banyan.Note[*server]](self *banyan.Self, m M) error {
	for times := 0; ; times++ {
		err := banyan.Cast[*server](self, server1, m)
		if !noRoom(err) {
			return err
		}
		if err := pause(self, again(times)); err != nil {
			return err
		}
	}
}
