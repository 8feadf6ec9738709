// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"fmt"
	"math/rand/v2"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const bells = 8

func bellKey(i int) string { return fmt.Sprint("bell", i) }

func (l *Ledger) sendOpenOrConnect(n *harness.Node) bool {
	if rand.N(4) == 0 {
		return post(n, "/connect/"+bellKey(rand.N(bells)), new(bool)) == nil
	}
	return l.begin(n, l.newOpen())
}

// newOpen returns the first message to a saved state machine, which then has a timeout, a job that waits for a
// connection, and a postponed post.
func (l *Ledger) newOpen() *operation {
	op := l.newOperation("open", fmt.Sprint("door-", rand.Uint64()), delay())
	op.query.Set("bell", bellKey(rand.N(bells)))
	for _, suffix := range []string{".open", ".rung", ".shut", ".locked"} {
		op.expect(op.key, suffix)
	}
	return op
}

// connectBells checks that each bell can connect. The jobs that wait for one can then finish.
func (l *Ledger) connectBells(ledgers) (problems []string) {
	for i := range bells {
		n := l.c.Nodes[i%len(l.c.Nodes)]
		if err := post(n, "/connect/"+bellKey(i), new(bool)); err != nil {
			problems = append(problems, fmt.Sprintf("%s cannot connect to %s: %v", bellKey(i), n.Name, err))
		}
	}
	return problems
}
