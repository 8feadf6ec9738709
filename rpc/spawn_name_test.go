// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestErlangSpawnRefusesName(t *testing.T) {
	needs.Time(t)
	port := erltest.FreePort(t)
	e := erltest.Start(t, "unnamed", port, "monster")
	n, err := banyan.Start("namer@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{Cookie: "monster", Names: &dist.EPMD{Port: port}})))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(context.Background())
	ctx, args := n.Context(t.Context()), []any{etf.Atom("infinity")}
	if _, err := banyan.SpawnFunc(ctx, banyan.Atom(e.Name), "timer", "sleep", args, banyan.Name("sleeper")); !errors.Is(err, banyan.ErrBadArgument) {
		t.Errorf("with a name: %v", err)
	}
	if _, err := banyan.SpawnFunc(ctx, banyan.Atom(e.Name), "timer", "sleep", args); err != nil {
		t.Errorf("without a name: %v", err)
	}
}
