// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Between its claim and the end of its commit, no stored record shows that an entity has a value.
func TestUniqueValueIsTakenBeforeItsCommit(t *testing.T) {
	mail, _ := uniques()
	kind := signups(mail)
	var stallAt atomic.Value // the step of ann that takes a second, once
	stall := service.Before(func(_ context.Context, s *service.Service) (service.Running, error) {
		nodelocal.Set(s.Node, turn.StepFunc(func(what, name string, _ func()) {
			if name == "signup:ann" && stallAt.CompareAndSwap(what, "") {
				pass(time.Second)
			}
		}))
		return nil, nil
	})
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, signUp(ctx, kind, "first", "first", "")) // waits until the index is complete
		for _, step := range []string{"after claim", "before commit"} {
			stallAt.Store(step)
			ann := make(chan error, 1)
			go func() { ann <- signUp(ctx, kind, "ann", step, "") }()
			c.Pass(200 * time.Millisecond)
			if stallAt.Load() != "" {
				t.Errorf("the turn has not reached the step %q", step)
			}
			if err := signUp(ctx, kind, "bob", step, ""); !errors.Is(err, place.ErrTaken) {
				t.Errorf("%s: the second turn returned %v, want ErrTaken", step, err)
			}
			must(t, <-ann)
		}
	}, kind, stall)
}
