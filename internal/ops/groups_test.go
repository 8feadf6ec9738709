// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/pg"
)

// Of many groups and names the first ones are listed, each time the same.
func TestManyGroupsAndNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := n.Context(t.Context())
		if _, err := pg.Start(n, pg.Default); err != nil {
			t.Fatal(err)
		}
		if _, err := global.Start(n); err != nil {
			t.Fatal(err)
		}
		for i := range 600 {
			name := fmt.Sprintf("cart %03d", i)
			ref, err := banyan.SpawnState(n, &cart{})
			if err == nil {
				err = errors.Join(pg.In[*cart](pg.Default, name).Join(ctx, ref), global.Register(ctx, name, ref.PID()))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		g, err := ops.Through().Groups(ctx, "")
		if err != nil || len(g.Groups) != 500 || len(g.Names) != 500 || g.LeftOut != 200 {
			t.Fatal(len(g.Groups), len(g.Names), g.LeftOut, err)
		}
		if group, name := g.Groups[499], g.Names[499]; group.Name != "cart 499" || group.Members != 1 || name.Name != "cart 499" {
			t.Errorf("the last are %+v and %+v", group, name)
		}
	})
}
