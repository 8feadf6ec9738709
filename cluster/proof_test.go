// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
)

// Where a link takes more than the cookie, gossip alone makes no member: who gets no link is never in the list, however
// often it comes back. All others are there when their start returns; also those that have crashed, and soon those that
// only a third one reaches.
func TestOnlyLinksMakeMembers(t *testing.T) {
	allow := banyantest.DistConfig(func(c *dist.Config) { c.Allow = append(c.Allow, "n01@sim", "n02@sim", "n03@sim") })
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, allow)
		members := w.names[:3]
		for _, name := range members {
			if name != "n01@sim" && !usable(members[:2]...)(list(w.c[name])) && !usable(members...)(list(w.c[name])) {
				t.Errorf("%s has started, and sees\n%s", name, describe(w.c[name]))
			}
		}
		stranger := func() {
			t.Helper()
			for _, name := range members {
				if s := describe(w.c[name]); strings.Contains(s, "n04") {
					t.Errorf("%s takes one for a member that has no link:\n%s", name, s)
				}
			}
		}
		for range 5 {
			w.sim.Kill("n03@sim")
			w.sim.Kill("n04@sim")
			<-time.After(time.Second)
			stranger()
			w.sim.Restart("n03@sim")
			w.sim.Restart("n04@sim")
			w.start("n04@sim")
			if c := w.start("n03@sim"); !usable(members...)(list(c)) {
				t.Errorf("n03 has started again, and sees\n%s", describe(c))
			}
			for _, name := range members {
				w.await(w.c[name], 30*time.Second, "all members", usable(members...)) // gossip may miss a node until a push-pull
			}
			stranger()
		}
		w.sim.Kill("n03@sim")
		<-time.After(5 * time.Second)
		w.sim.Partition("n01@sim", "n03@sim")
		w.sim.Restart("n03@sim")
		c := w.start("n03@sim")
		w.await(c, 20*time.Second, "all members, one through another", usable(members...))
		w.await(w.c["n01@sim"], 20*time.Second, "all members, one through another", usable(members...))
		stranger()
	})
}
