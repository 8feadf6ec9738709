// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
)

// activationTable finds the activations of a node by their processes. The zero value is ready.
type activationTable struct {
	mu    sync.RWMutex
	node  banyan.Atom // of all PIDs; the keys are smaller without it
	byPID map[localPID]*activation
}

type localPID struct{ id, serial, creation uint32 }

func localPart(pid banyan.PID) localPID { return localPID{pid.ID, pid.Serial, pid.Creation} }

// get returns nil if the process is not placed on this node.
func (t *activationTable) get(pid banyan.PID) *activation {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if pid.Node != t.node {
		return nil
	}
	return t.byPID[localPart(pid)]
}

// put ignores a process of another node, as a start function may return.
func (t *activationTable) put(pid banyan.PID, a *activation) {
	if pid.Node != a.tenure.p.node.Name() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPID == nil {
		t.node = pid.Node
		t.byPID = map[localPID]*activation{}
	}
	t.byPID[localPart(pid)] = a
}

func (t *activationTable) remove(pid banyan.PID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if pid.Node == t.node {
		delete(t.byPID, localPart(pid))
	}
}

// all returns a snapshot.
func (t *activationTable) all() []*activation {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.AppendSeq(make([]*activation, 0, len(t.byPID)), maps.Values(t.byPID))
}
