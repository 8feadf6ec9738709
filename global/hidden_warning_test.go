// SPDX-License-Identifier: Apache-2.0

package global_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/internal/test/warnings"
)

func TestHiddenNodeWithPeersWarns(t *testing.T) {
	for visible, want := range map[bool]int{true: 0, false: 2} {
		synctest.Test(t, func(t *testing.T) {
			var log warnings.Log
			c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim", "alone@sim"), banyantest.NodeOptions(log.Option()),
				banyantest.DistConfig(func(d *dist.Config) { d.Visible = visible }))
			for _, name := range []string{"alone@sim", "a@sim", "b@sim"} {
				if name == "b@sim" {
					c.Connect("a@sim", "b@sim", "c@sim")
				}
				if _, err := global.Start(c.Node(name)); err != nil {
					t.Fatal(err)
				}
			}
			<-time.After(time.Second)
			if got := strings.Count(log.String(), "locks are local"); got != want {
				t.Errorf("%d warnings, want %d:\n%s", got, want, &log)
			}
		})
	}
}
