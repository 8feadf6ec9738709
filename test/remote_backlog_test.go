// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

type archive struct{}

type fetch struct{ Size int }

func (m fetch) Call(*archive, *banyan.Self) ([]byte, error) { return make([]byte, m.Size), nil }

func init() { banyan.RegisterCall[fetch]("fetch") }

// A link that is too slow for what is asked for carries no replies for callers who have given up, so it is free again
// soon after.
func TestSlowLinkDropsWhatNobodyWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		a, b := c.Node("a@sim"), c.Node("b@sim")
		c.Bandwidth("a@sim", "b@sim", 0, time.Millisecond, 1<<20)
		s, err := banyan.SpawnState(b, &archive{})
		if err != nil {
			t.Fatal(err)
		}
		ref, err := banyan.RefOf[*archive](a, s.PID())
		if err != nil {
			t.Fatal(err)
		}
		ctx := a.Context(t.Context())
		if _, err := banyan.Call(ctx, ref, fetch{1}); err != nil {
			t.Fatal(err)
		}
		for range 300 { // four times what the link carries, for a quarter of a minute
			go func() { _, _ = banyan.Call(ctx, ref, fetch{200 << 10}, banyan.Timeout(time.Second)) }()
			<-time.After(50 * time.Millisecond)
		}
		<-time.After(time.Second)
		if dropped := b.Stats().Late; dropped < 150 {
			t.Errorf("%d replies were dropped", dropped)
		}
		if _, err := banyan.Call(ctx, ref, fetch{1}, banyan.Timeout(5*time.Second)); err != nil { // behind what dist.Config.LinkBuffer allows
			t.Error(err)
		}
	})
}
