// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/rendezvous"
)

// maxExtraStrikes bounds how many rounds of a key a new node sits out.
const maxExtraStrikes = 2

// inheritStrikes is called when this node joins. A key that fails on all nodes goes round them, always to one with the
// fewest strikes. Without strikes, this node would get all such keys, and keep them when their outage is over. So it
// begins with as many as the others have. It adds a few for some keys, or their turns here would all come at once.
func (a *agent) inheritStrikes(now time.Time) {
	for key := range a.keys.Keys() {
		runOn := func(node banyan.Atom) run { return a.peers[node].runs[key] }
		others := surveyOf(key, a.view.self, a.sites[1:], runOn)
		if others.ownerRun.Strikes == 0 || !others.running.IsZero() {
			continue
		}
		strikes := others.ownerRun.Strikes + int(rendezvous.Hash(key)%(maxExtraStrikes+1))
		a.children[key] = &child{
			key:      key,
			args:     a.keys.Get(key).Data,
			since:    now,
			failures: strikes * failuresPerStrike,
			seen:     procinfo.Child{ID: key},
		}
	}
}
