// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/route"
)

// A router that has found nobody finds the first member as soon as that has joined.
func TestRouterFindsTheFirstMemberAtOnce(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		if _, err := pg.Start(a, pg.Default); err != nil {
			t.Fatal(err)
		}
		group := pg.In[*clerk](pg.Default, "clerks")
		r := route.New(a, group)
		if _, err := banyan.Call(outside(a), r, job{}); !errors.Is(err, route.ErrNoTarget) {
			t.Fatal(err)
		}
		if err := group.Join(outside(a), clerks(t, a, 1)...); err != nil {
			t.Fatal(err)
		}
		if _, err := banyan.Call(outside(a), r, job{}); err != nil {
			t.Error(err)
		}
	})
}
