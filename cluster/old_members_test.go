// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/protocol"
)

// worldWithOldNode has the nodes old@sim, whose version is too old, and new1@sim and new2@sim. None is a member yet.
func worldWithOldNode(t *testing.T) *world {
	w := &world{t: t, names: []string{"old@sim", "new1@sim", "new2@sim"}, c: map[string]*cluster.Cluster{}}
	w.sim = banyantest.Cluster(t, banyantest.Nodes(w.names...))
	for _, name := range w.names {
		w.seeds = append(w.seeds, w.addr(name))
	}
	protocol.Pretend(w.sim.Node("old@sim"), protocol.Oldest-1)
	return w
}

// Two new nodes that start together must not take each other for the cluster.
func TestStartFailsNextToOldMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldWithOldNode(t)
		w.start("old@sim")
		var starts sync.WaitGroup
		for _, name := range w.names[1:] {
			starts.Go(func() {
				_, err := cluster.Start(t.Context(), w.sim.Node(name), w.config(name))
				refusal, ok := errors.AsType[*protocol.TooOldError](err)
				if !ok || refusal.Node != "old@sim" || !strings.Contains(err.Error(), "stop all nodes, and start the new build") {
					t.Errorf("%s: Start returned %v, want the refusal of old@sim", name, err)
				}
			})
		}
		starts.Wait()
	})
}

func TestStrayOldMemberDoesNotBlockStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldWithOldNode(t)
		w.start("new1@sim")
		w.start("old@sim")
		c := w.start("new2@sim")
		if _, heard := c.Member("old@sim"); !heard || c.Self().State != cluster.Up {
			t.Errorf("new2@sim is %v, and hears old@sim: %v", c.Self().State, heard)
		}
	})
}
