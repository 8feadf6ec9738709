// SPDX-License-Identifier: Apache-2.0

package place

import "testing"

func TestLackOfNewNode(t *testing.T) {
	for name, test := range map[string]struct {
		lack    lack
		belongs bool
	}{
		"a rename while all nodes are stopped":    {lack{onPeer: true}, false},
		"a rename in data without records":        {lack{}, false},
		"a rename in a rolling update":            {lack{alike: true, runsOnPeer: true, onPeer: true}, false},
		"a rename in a cluster with roles":        {lack{alike: true, runsOnOther: true, onOther: true, onPeer: true}, false},
		"the first worker with a role":            {lack{alike: true, onOther: true}, true},
		"the first worker without a role":         {lack{runsOnPeer: true, onPeer: true}, true},
		"a worker that starts before other nodes": {lack{onPeer: true, peerLacks: true}, true},
	} {
		if got := test.lack.belongsToOthers(); got != test.belongs {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
