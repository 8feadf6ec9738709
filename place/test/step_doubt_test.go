// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// The rollback of a callee does not undo a request whose answer it has not received.
func TestNoWrapperHidesDoubtOfCall(t *testing.T) {
	causes := map[string]error{
		"A network error": &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET},
		"A timeout":       context.DeadlineExceeded,
	}
	cases := slices.DeleteFunc(failureCases(readFailureTable(t)), func(fc *failureCase) bool {
		return causes[fc.cause] == nil || fc.callee != "local"
	})
	if len(cases) == 0 {
		t.Fatal("the table has none of the causes")
	}
	for _, fc := range cases {
		fc.err = causes[fc.cause]
		for _, layer := range fc.layers {
			fc.err = errorLayers[layer](fc.err)
		}
		fc.call = handle[fund]{newPostedTurn(func(*fund, *banyan.Self) error { return fc.err }).ID}
	}
	flow := workflow.Define("case", func(r *workflow.Run, i int) (int, error) {
		_, err := workflow.Call(r, "call", funds.Of("a"), cases[i].call)
		return 0, err
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for i := range cases {
			must(t, flow.Start(c.On(0), fmt.Sprint(i), i))
		}
		c.Pass(time.Second)
		for i, fc := range cases {
			info, err := flow.Of(fmt.Sprint(i)).Get(c.On(0))
			if err != nil || len(info.Steps) != 1 || !info.Steps[0].InDoubt {
				t.Errorf("%s: got %+v, %v, want a call in doubt", fc.name, info.Steps, err)
			}
		}
	}, funds, flow)
}

// The start of a step with an undo must be stored before its effect. The test needs three nodes, because a single one
// can still commit while it is being killed.
func TestFirstStepIsUndoneAfterEarlyCrash(t *testing.T) {
	var effects events
	var began chan banyan.Atom
	charge := func(ctx context.Context, _ int) (int, error) {
		effects.add("charge")
		if len(effects.all()) == 1 {
			began <- banyan.NodeOf(ctx).Name()
			<-ctx.Done()
		}
		return 0, ctx.Err()
	}
	refund := func(context.Context, int, string, *int) error {
		effects.add("refund")
		return nil
	}
	flow := workflow.Define("order", func(r *workflow.Run, _ int) (int, error) {
		if _, err := workflow.Step(r, "charge", charge, 0, workflow.Undo(refund)); err != nil {
			return 0, err
		}
		return 0, workflow.Sleep(r, "rest", time.Hour)
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		began = make(chan banyan.Atom, 1)
		must(t, flow.Start(c.On(0), "a", 0))
		node := c.Number(<-began)
		must(t, flow.Of("a").Cancel(c.On(node)))
		c.Kill(node)
		ctx, cancel := context.WithTimeout(c.On((node+1)%3), time.Minute)
		defer cancel()
		if _, err := flow.Wait(ctx, "a"); !errors.Is(err, workflow.ErrCanceled) {
			t.Errorf("the run returned %v, want ErrCanceled", err)
		}
		effects.expect(t, "charge", "refund")
	}, flow)
}
