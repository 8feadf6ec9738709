// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"time"

	"github.com/banyan-go/banyan"
)

// inheritStrikes is called when this node joins. A key that fails on all nodes goes round them, always to one with the
// fewest strikes. Without strikes, this node would get all such keys, and keep them when their outage is over. So it
// enters the round with as many as the others have, and takes only its share.
func (a *agent) inheritStrikes(now time.Time) {
	self := a.view.self
	for key := range a.keys.Keys() {
		runOn := func(node banyan.Atom) run { return a.peers[node].runs[key] }
		others := surveyOf(key, self, a.sites[1:], runOn)
		if others.ownerRun.Strikes == 0 || !others.running.IsZero() {
			continue
		}
		c := &child{key: key, args: a.keys.Get(key).Data, since: now, seen: banyan.Child{ID: key}}
		c.failures = others.ownerRun.Strikes * failuresPerStrike
		a.children[key] = c

		byHash := surveyOf(key, self, a.sites, func(banyan.Atom) run { return run{} })
		if byHash.owner != self && a.survey(key).owner == self { // its turn in this round has passed
			c.failures += failuresPerStrike
		}
	}
}
