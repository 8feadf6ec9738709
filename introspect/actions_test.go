// SPDX-License-Identifier: Apache-2.0

package introspect_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/introspect"
)

// Nobody could resume the process that answers, for it is the one that resumes.
func TestInspectorIsNotSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, v := banyantest.Node(t).Context(t.Context()), introspect.Through()
		pid, err := v.Find(ctx, "", "banyan_introspect")
		if err != nil {
			t.Fatal(err)
		}
		if err := v.Act(ctx, pid, introspect.Suspend, "a test"); err == nil {
			t.Error("it is suspended")
		}
		if _, err := v.Nodes(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A plain process cannot be suspended. That is no fault of its node's program.
func TestSuspendPlainProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim")
		pid, err := banyan.Go(sim.Node("b@sim"), func(self *banyan.Self) error { <-self.Done(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		for _, do := range []introspect.Action{introspect.Suspend, introspect.Resume} {
			err := introspect.Through().Act(ctx, pid, do, "a test")
			if errors.Is(err, introspect.ErrCannotTell) || !strings.Contains(fmt.Sprint(err), "plain process") {
				t.Errorf("%s: %v", do, err)
			}
		}
	})
}
