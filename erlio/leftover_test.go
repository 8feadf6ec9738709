// SPDX-License-Identifier: Apache-2.0

package erlio

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// The bubble fails if the goroutine that reads is left.
func TestKilledLeaderLeavesNoReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx, leader := n.Context(t.Context()), spawnLeader(t, n, Config{In: strings.NewReader("a\n")})
		if _, err := GetLine(ctx, leader, ""); err != nil {
			t.Fatal(err)
		}
		_ = banyan.SendExit(ctx, leader, banyan.ErrKill)
	})
}

func TestRefusedRepliesKeepNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		c.Connect()
		l, far := &Leader{node: c.Node("a@sim")}, banyantest.NewProbe(t, c.Node("b@sim")).PID()
		c.Partition("a@sim", "b@sim")
		defer c.HealAll()
		for range 3 * maxLate {
			l.reply(l.node.Context(t.Context()), request{from: far, as: 1}, make([]byte, 4000))
		}
		if n := l.late.Load(); n == 0 {
			t.Error("the link was not full")
		}
		<-time.After(2 * replyWait)
		if n := l.late.Load(); n != 0 {
			t.Errorf("%d replies count as waiting", n)
		}
	})
}
