// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
)

// A node without a database says so, and may be restarted; one with a database of its own, too.
func TestDescribeDatabase(t *testing.T) {
	n := banyantest.Node(t)
	ctx, s := n.Context(t.Context()), ops.DBAt("")
	if _, err := s.Describe(ctx); !errors.Is(err, banyan.ErrNoProcess) {
		t.Errorf("without a database: %v", err)
	}
	if list, err := ops.PlaceAt("").Placements(ctx); !errors.Is(err, ops.ErrNotStarted) {
		t.Errorf("without a placer: %v, %v", list, err)
	}
	d, err := db.Start(t.Context(), n, db.Options{Expect: []banyan.Atom{n.Name()}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}()
	if _, err := db.NewTable[string, int](t.Context(), d, "stock"); err != nil {
		t.Fatal(err)
	}
	v, err := s.Describe(ctx)
	if err != nil || len(v.Nodes) != 1 || len(v.Groups) == 0 || len(v.Tables) != 1 || v.Tables[0].Name != "stock" {
		t.Fatalf("%+v, %v", v, err)
	}
	led := 0
	for _, g := range v.Groups {
		if g.Leader == n.Name() {
			led++
		}
	}
	if v.Nodes[0].Leads != led || led == 0 {
		t.Errorf("it leads %d groups, and is said to lead %d", led, v.Nodes[0].Leads)
	}
	if reasons, err := s.Unsafe(ctx); len(reasons) != 0 || err != nil {
		t.Errorf("the only node may not be restarted: %q, %v", reasons, err)
	}
}
