// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"slices"
	"testing"
)

func TestLedgerAudit(t *testing.T) {
	for outcome, allowed := range map[outcome][]int{unknown: {0, 1}, acknowledged: {1}, refused: {0}} {
		l := new(Ledger)
		op := l.newOperation("write", "key", 0)
		op.outcome = outcome
		for n := range 3 {
			stored := ledgers{"key": slices.Repeat([]string{op.id}, n)}
			if problems := l.checkEffects(stored); (problems == nil) != slices.Contains(allowed, n) {
				t.Errorf("%v and stored %d times: got the problems %q", outcome, n, problems)
			}
		}
	}
	wrong := ledgers{"wallet-0": {"t1", "t2"}, "wallet-1": {"t2.post", "t1.post"}, "journal-member-0": {"e3"}}
	for i, check := range []check{(*Ledger).checkEffects, (*Ledger).checkPostOrder, (*Ledger).checkJournals} {
		if check(new(Ledger), wrong) == nil {
			t.Errorf("check %d accepts wrong ledgers", i)
		}
	}
}
