// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const memberKeys = 20

func memberKey(i int) string { return fmt.Sprint("member-", i) }

func (l *Ledger) sendEnrollOrClaim(n *harness.Node) bool {
	if rand.N(2) == 0 {
		return l.begin(n, l.newEnroll())
	}
	return l.begin(n, l.newClaim())
}

// newEnroll returns a turn with a nested call, a log entry, limited jobs that reply, and a workflow.
func (l *Ledger) newEnroll() *operation {
	op := l.newOperation("enroll", memberKey(rand.N(memberKeys)), delay())
	vault := randomVault()
	op.query.Set("vault", vault)
	op.query.Set("tenant", fmt.Sprint("tenant", rand.N(8)))
	op.expect("account-"+vault, ".nested")
	op.expect("journal-"+op.key, "")
	op.expect(op.key, ".reply")
	op.expect(op.key, ".named")
	op.expect(vault, ".step")
	if rand.N(3) == 0 {
		op.query.Set("reject", "true")
		op.expect(vault, ".undo")
		op.expect("run-"+op.id, ".failed")
	} else {
		op.expect(vault, ".child")
		op.expect("run-"+op.id, ".completed")
	}
	return op
}

// newClaim returns the claim of a new entity to a unique value. Half of the claims race for the newest seat, and the
// others try an older one, which the other build may have given away.
func (l *Ledger) newClaim() *operation {
	op := l.newOperation("claim", fmt.Sprint("claimant-", rand.Uint64()), 0)
	seat := int(time.Since(l.c.created) / (500 * time.Millisecond))
	if rand.N(2) == 0 {
		seat = rand.N(seat + 1)
	}
	op.query.Set("seat", fmt.Sprint("seat", seat))
	return op
}

// checkJournals checks that each log is in the order of its entity's turns, and that the consumer has had all of it.
func (l *Ledger) checkJournals(stored ledgers) (problems []string) {
	for i := range memberKeys {
		key := memberKey(i)
		turns := slices.DeleteFunc(slices.Clone(stored[key]), func(id string) bool { return strings.Contains(id, ".") })
		if journal := stored["journal-"+key]; !slices.Equal(journal, turns) {
			problems = append(problems, fmt.Sprintf("the log of %s has %v, want %v", key, journal, turns))
		}
		for _, id := range turns {
			if l.c.occurrences("consumed", key, id) == nil {
				problems = append(problems, fmt.Sprintf("the consumer has not had %s of %s", id, key))
			}
		}
	}
	return problems
}

// checkSeats checks that exactly one claim to each seat has succeeded, and that the unique index finds it.
func (l *Ledger) checkSeats(ledgers) (problems []string) {
	winners := map[string][]string{}
	for _, op := range l.keyed {
		if op.verb != "claim" {
			continue
		}
		seat := op.query.Get("seat")
		keys := winners[seat]
		if op.outcome == acknowledged {
			keys = append(keys, op.key)
		}
		winners[seat] = keys
	}
	for seat, keys := range winners {
		var owner string
		if err := post(l.c.Nodes[0], "/owner/"+seat, &owner); err != nil || !slices.Equal(keys, []string{owner}) {
			problems = append(problems, fmt.Sprintf("%s was given to %v, and the index finds %q (%v)", seat, keys, owner, err))
		}
	}
	return problems
}

// checkNoWorkLeft finds a named job that was not replaced, and one that keeps failing.
func (l *Ledger) checkNoWorkLeft(ledgers) (problems []string) {
	for _, n := range l.c.Nodes {
		var left []string
		if err := post(n, "/bills/"+n.Name, &left); err != nil || len(left) > 0 {
			problems = append(problems, fmt.Sprintf("jobs are left on %s: %v (%v)", n.Name, left, err))
		}
	}
	return problems
}
