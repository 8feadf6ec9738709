// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/protocol"
)

func TestCommandsNameANodeThatIsTooOld(t *testing.T) {
	const old, current = "old@127.0.0.1", "current@127.0.0.1"
	k := newTestCluster(t, old, current)
	protocol.Pretend(k.nodes[old], protocol.Oldest-1)
	for _, command := range []string{
		"ping", "call erlang:node", "node ls", "node info", "node drain " + old, "node decommission " + old, "ps", "top",
		"alarms", "logs", "events", "links", "tree", "table ls", "place ls", "db status", "audit", "entity ls",
		"entity get cart ann", "entity keys cart", "entity export cart", "job ls", "dead ls", "workflow ls", "trace cart/ann",
	} {
		out, code, err := k.run(append(strings.Fields(command), "--node", old)...)
		out += fmt.Sprint(err)
		if code != exitFailed || !strings.Contains(out, old+" runs a Banyan build that is too old") ||
			!strings.Contains(out, "stop all nodes, and start the new build") {
			t.Errorf("banyan %s: exit code %d:\n%s", command, code, out)
		}
	}
	for _, command := range []string{"node ls", "ps"} {
		if out, code, err := k.run(append(strings.Fields(command), "--node", old+","+current)...); code != 0 {
			t.Errorf("banyan %s has not gone on to the next node: %v\n%s", command, err, out)
		}
	}
}
