// SPDX-License-Identifier: Apache-2.0

package event_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/event"
)

// An exit signal from outside of processes has no sender, and a handler of Add has no adder.
func TestExitWithoutSenderRemovesNoHandler(t *testing.T) {
	bubble(t, func(r *rig) {
		r.add("a", "+b")
		if err := banyan.SendExit(r.ctx, r.m.PID(), banyan.ErrNormal); err != nil {
			r.Fatal(err)
		}
		r.which("b", "a")
	})
}

func TestGonePassesAFullMailbox(t *testing.T) {
	bubble(t, func(r *rig) {
		heard := make(chan error, 1)
		pid, err := banyan.Go(r.n, func(self *banyan.Self) error {
			err := event.AddSup(self, r.m, "a", newSpoiled)
			if err == nil {
				_, err = banyan.ReceiveOf[event.Gone](banyan.Within(self, time.Second), self)
			}
			heard <- err
			return nil
		}, banyan.Mailbox(banyan.Limits{Messages: 2}))
		if err != nil {
			r.Fatal(err)
		}
		for banyan.Send(r.ctx, pid, 1) == nil {
			synctest.Wait()
		}
		r.sync("anything")
		if err := <-heard; err != nil {
			r.Error("the adder was not told:", err)
		}
	})
}

func TestOlderLinkOutlastsHandlers(t *testing.T) {
	bubble(t, func(r *rig) {
		_, err := banyan.Call(r.ctx, r.a, do{func(self *banyan.Self) (err error) {
			r.m, err = event.Start[note](self, banyan.Linked())
			return err
		}})
		if err != nil {
			r.Fatal(err)
		}
		r.add("+a", "+b")
		if err := errors.Join(event.Delete(r.ctx, r.m, "a"), event.Delete(r.ctx, r.m, "b")); err != nil {
			r.Fatal(err)
		}
		_ = banyan.SendExit(r.ctx, r.a.PID(), banyan.ErrKill)
		synctest.Wait()
		if _, ok := r.n.Info(r.m.PID()); ok {
			r.Error("the manager outlives its parent")
		}
	})
}
