// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// A link tells of the other end, whatever was unlinked before: also if the acknowledgement of that was lost with the
// connection.
func TestLinkAfterAnUnlinkThatWasCutOff(t *testing.T) {
	for _, both := range []bool{false, true} { // or both sides unlink at a time
		for _, first := range []string{"a@sim", "b@sim"} {
			synctest.Test(t, func(t *testing.T) {
				c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				p, q := banyantest.NewProbe(t, c.Node("a@sim")), banyantest.NewProbe(t, c.Node("b@sim"))
				p.Link(q.PID())
				<-time.After(time.Second)
				c.Partition("a@sim", "b@sim")
				p.Do(func(self *banyan.Self) { self.Unlink(q.PID()) })
				if both {
					q.Do(func(self *banyan.Self) { self.Unlink(p.PID()) })
				}
				<-time.After(3 * time.Minute) // both sides have seen the connection go
				c.Heal("a@sim", "b@sim")
				<-time.After(time.Second)
				if !both {
					banyantest.Expect[banyan.Exit](q, time.Second) // of the first link
				}
				if first == "a@sim" {
					p.Link(q.PID())
				} else {
					q.Link(p.PID())
				}
				<-time.After(time.Second)
				p.Exit(banyan.ErrKilled)
				banyantest.Expect(q, time.Minute, func(e banyan.Exit) bool { return e.From == p.PID() && e.Reason == banyan.ErrKilled })
			})
		}
	}
}

// A link may be made, undone and made again before the other side hears of any of it.
func TestLinkAgainBeforeTheAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.Latency(100*time.Millisecond, 100*time.Millisecond))
		p, q := banyantest.NewProbe(t, c.Node("a@sim")), banyantest.NewProbe(t, c.Node("b@sim"))
		c.Connect()
		p.Do(func(self *banyan.Self) {
			for range 3 {
				_ = self.Link(q.PID())
				self.Unlink(q.PID())
			}
			_ = self.Link(q.PID())
		})
		<-time.After(time.Minute)
		c.Reset("a@sim", "b@sim")
		banyantest.Expect(p, time.Minute, func(e banyan.Exit) bool { return e.Reason == banyan.ErrNoConnection })
		banyantest.Expect(q, time.Minute, func(e banyan.Exit) bool { return e.Reason == banyan.ErrNoConnection })
	})
}
