// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot/boottest"
	"github.com/banyan-go/banyan/supervisor"
)

func TestRoomsFollowTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withoutVisitor := supervisor.New("top", supervisor.OneForOne, rooms.Spec())
		c := boottest.Cluster(t, func(self *banyan.Self) error { return app.Run(self, self.Node(), withoutVisitor) },
			banyantest.Nodes("a@sim", "b@sim"))
		visits, nodes := map[int]int{}, map[int]string{}
		// visitAll expects each room to have kept its count, unless its node has been lost.
		visitAll := func(lost string) (byNode map[string]int) {
			byNode = map[string]int{}
			for room := range 60 {
				reply, err := banyan.Call(c.Node("a@sim").Context(t.Context()), rooms.Of(fmt.Sprint(room)), Visit{})
				want := visits[room] + 1
				if nodes[room] == lost {
					want = 1
				}
				var got int
				var node string
				if _, invalid := fmt.Sscanf(reply, "%d on %s", &got, &node); invalid != nil || got != want {
					t.Fatalf("room %d: got %q and %v, want visit %d", room, reply, err, want)
				}
				visits[room], nodes[room] = got, node
				byNode[node]++
			}
			return byNode
		}
		visitAll("")

		c.Start("c@sim")
		c.Start("d@sim")
		<-time.After(10 * time.Second)
		if byNode := visitAll(""); len(byNode) != 4 {
			t.Errorf("after two joins, the rooms are on %v", byNode)
		}
		c.Drain("d@sim")
		visitAll("")
		c.Kill("c@sim")
		<-time.After(time.Second)
		visitAll("c@sim")
		c.Restart("c@sim")
		<-time.After(10 * time.Second)
		visitAll("")
		c.PowerOff("c@sim")
		<-time.After(4 * time.Second)
		if byNode := visitAll("c@sim"); len(byNode) != 2 {
			t.Errorf("in the end, the rooms are on %v", byNode)
		}
	})
}
