// SPDX-License-Identifier: Apache-2.0

package replicahealth

import (
	"testing"

	"github.com/banyan-go/banyan/internal/clusterhook"
)

func TestVoters(t *testing.T) {
	nodes := map[uint64]Node{
		1: {Name: "self", State: "up", Self: true},
		2: {Name: "relayed", State: "up"},
		3: {Name: "direct", State: "up"},
		4: {Name: "silent", State: "up", Silent: maxSilence},
		5: {Name: "down", State: "down"},
	}
	voters := []uint64{1, 2, 3, 4, 5, 6} // the last is unknown
	own := clusterhook.Connections{Relayed: map[string]string{"relayed": "direct", "silent": "direct"}}
	if alive, atRisk := Voters(voters, nodes, own); alive != 3 || atRisk != 1 {
		t.Errorf("with a relay: %d alive and %d at risk, want 3 and 1", alive, atRisk)
	}
	own.TLSProblem = "the certificate has expired"
	if alive, atRisk := Voters(voters, nodes, own); alive != 3 || atRisk != 2 {
		t.Errorf("with an expired certificate: %d alive and %d at risk, want 3 and 2", alive, atRisk)
	}
}

func TestBehind(t *testing.T) {
	for _, c := range []struct{ applied, commit, want uint64 }{{0, 900, 0}, {7, 10, 3}, {11, 10, 0}} {
		if got := Behind(c.applied, c.commit); got != c.want {
			t.Errorf("Behind(%d, %d) = %d, want %d", c.applied, c.commit, got, c.want)
		}
	}
}
