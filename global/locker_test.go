// SPDX-License-Identifier: Apache-2.0

package global

import (
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
)

// The link to the boss was lost and is back. The locker learns of the loss after it has taken the lock there.
func TestLockGoesBackToAForgottenBoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := connectedServers(t, "a@sim", "boss@sim")
		a, boss := nodes[0], nodes[1]
		served := make(chan error)
		pid, err := banyan.Go(a, func(self *banyan.Self) error {
			_ = pause(self, tickEvery) // the two have met
			h := him{node: a.Name(), locker: self.PID(), version: version, mine: 1, his: 1}
			l := &locker{self: self, node: a.Name(), known: []atom{boss.Name()}, waiting: []him{h}}
			_ = banyan.Send(self, self.PID(), lockerMsg{remove: boss.Name()})
			_ = banyan.Send(self, self.PID(), lockerMsg{cancel: h.node, tag: h.mine})
			served <- l.serve()
			return pause(self, lostFor) // its end would free the lock
		})
		if err == nil {
			err = <-served
		}
		if err == nil {
			err = Register(boss.Context(t.Context()), "name", pid)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
