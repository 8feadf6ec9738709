// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/ops"
)

func TestTextOfAMapFromTheWire(t *testing.T) {
	if got := ops.Text(etf.List{etf.Map{{Key: []byte("a"), Value: 1}}}); got != `[{"a": 1}]` {
		t.Error(got)
	}
}

// A process without a name is found by the short pid that lists print for it.
func TestFilterByShortPID(t *testing.T) {
	n := banyantest.Node(t)
	ref, err := banyan.SpawnState(n, new(int))
	if err != nil {
		t.Fatal(err)
	}
	q := ops.ProcessQuery{Filter: fmt.Sprintf("<%d.%d>", ref.PID().ID, ref.PID().Serial), System: true}
	list, err := ops.Through().Processes(ops.AtOnce(n.Context(t.Context())), q)
	if err != nil || len(list.Rows) != 1 || list.Rows[0].PID != ref.PID() {
		t.Errorf("%+v, %v", list.Rows, err)
	}
}
