// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// TestNoNodeForChild: a child that no node may have holds up nobody, and Explain says why it does not run.
func TestNoNodeForChild(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("render", newTill), place.Role("gpu")),
		supervisor.Worker("till", newTill))
	withShop(t, 3, func(s *shop) {
		s.where("n1@sim", tree, "till")
		ctx := s.ctx("n1@sim")
		why, err := tree.Explain(ctx, "render")
		if err != nil || why.Node != "" || len(why.Nodes) != 3 || !strings.Contains(why.Nodes[0].Why, "gpu") {
			t.Errorf("explained: %+v, %v", why, err)
		}
		_, err = banyan.Call(ctx, place.To[*till](tree, "render"), pay{1, 1}, banyan.Timeout(time.Second))
		if !errors.Is(err, place.ErrNowhere) || !errors.Is(err, banyan.ErrNotDelivered) {
			t.Errorf("it is called: %v", err)
		}
	}, tree)
}
