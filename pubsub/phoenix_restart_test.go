// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/pubsub"
)

// Elixir nodes publish to the members of a group, so the bridge must be in it again after its scope has exited.
func TestPhoenixBridgeRejoinsAfterScopeExit(t *testing.T) {
	const scope, group = pg.Scope("Elixir.Phoenix.PubSub"), banyan.Atom("Elixir.Restart.PubSub.Adapter")
	topics := pubsub.NewPhoenixTopics[int]("Restart.PubSub")
	fiveNodes(t, func(t *testing.T, w world) {
		subscribe(t, w.On(0), topics, "room")
		subscribe(t, w.On(1), topics, "room")
		old, _ := w.Node(name(0)).Whereis(banyan.Atom(scope))
		check(t, banyan.SendExit(w.On(0), old, banyan.ErrKill))
		settle()

		for node := range 2 {
			if members, err := scope.Members(w.On(node), group); len(members) != 2 {
				t.Errorf("node %d sees the members %v, want both bridges: %v", node, members, err)
			}
		}
	})
}
