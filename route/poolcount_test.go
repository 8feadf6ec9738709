// SPDX-License-Identifier: Apache-2.0

package route

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestPoolCountModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	p := &PoolServer{byPID: map[banyan.PID]int{}, perNode: map[banyan.Atom]int{}}
	nodes := []banyan.Atom{"a@h", "b@h"}
	for step := range 500 {
		pid := banyan.PID{Node: nodes[r.IntN(2)], ID: r.Uint32N(3)}
		if r.IntN(2) == 0 {
			p.addWorker(pid, step)
		} else {
			p.removeWorker(pid)
		}
		want := map[banyan.Atom]int{}
		for pid := range p.byPID {
			want[pid.Node]++
		}
		if got := p.count(); !maps.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
	}
}
