// SPDX-License-Identifier: Apache-2.0

package check

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTableAnomalies(t *testing.T) {
	a, b := Row{Key: 1, Version: 1, Owner: 7, Code: 5}, Row{Key: 2, Version: 2, Owner: 7, Code: 5}
	owner := Equal(ByOwner, Value{First: 7})
	txn := func(call, ret int64, steps ...Step) TableTxn { return TableTxn{Call: call, Return: ret, Steps: steps} }
	put := func(r Row) Step { return &Write{Row: r} }
	take := func(r Row, refused bool) Step { return &Write{r, true, refused} }
	read := func(rows ...Row) Step { return &Read{owner, rows} }
	none := &Count{owner, 0}
	unknown := TableTxn{Call: 1, Return: 2, Outcome: Unknown, Steps: []Step{put(a)}}
	aborted := TableTxn{Call: 1, Return: 2, Outcome: Aborted, Steps: []Step{put(a)}}
	rolledBack := TableTxn{Call: 1, Return: 2, RolledBack: true, Steps: []Step{put(a), read(a)}}
	for name, history := range map[string][]TableTxn{
		"read during a write":    {txn(1, 6, put(a)), txn(2, 3, read()), txn(4, 5, read(a))},
		"later call goes first":  {txn(1, 3, &Count{owner, 1}, put(a)), txn(2, 4, none, put(b))},
		"unknown is late":        {unknown, txn(3, 4, read()), txn(5, 6, read(a))},
		"unknown never happens":  {unknown, txn(3, 4, read())},
		"rollback":               {rolledBack, txn(3, 4, read())},
		"one wins a value":       {txn(1, 3, take(a, true)), txn(2, 4, take(b, false))},
		"other build duplicates": {txn(1, 2, take(a, false)), txn(3, 4, put(b)), txn(5, 6, take(a, false), read(a, b))},
	} {
		if err := Table(nil, history); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, history := range map[string][]TableTxn{
		"write skew":           {txn(1, 3, none, put(a)), txn(2, 4, none, put(b))},
		"stale read":           {txn(1, 2, put(a)), txn(3, 4, read())},
		"read goes back":       {txn(1, 6, put(a)), txn(2, 3, read(a)), txn(4, 5, read())},
		"half a commit":        {txn(1, 4, put(a), put(b)), txn(2, 3, read(a))},
		"wrong order":          {txn(1, 2, put(a), put(b), read(b, a))},
		"own write is missing": {txn(1, 2, put(a), read())},
		"aborted is seen":      {aborted, txn(3, 4, read(a))},
		"rolled back is seen":  {rolledBack, txn(3, 4, read(a))},
		"unknown twice":        {unknown, txn(3, 4, read(a), put(Row{Key: 1})), txn(5, 6, read(a))},
		"both win a value":     {txn(1, 3, take(a, false)), txn(2, 4, take(b, false))},
		"needless refusal":     {txn(1, 2, take(a, true))},
	} {
		if Table(nil, history) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// fitsSomeOrder tries all orders.
func fitsSomeOrder(state table, rest []TableTxn) bool {
	if !slices.ContainsFunc(rest, func(t TableTxn) bool { return t.Outcome == Committed }) {
		return true
	}
	for i, t := range rest {
		if slices.ContainsFunc(rest, func(o TableTxn) bool { return o.Outcome == Committed && o.Return < t.Call }) {
			continue
		}
		if after, want := t.replay(state); want == nil && fitsSomeOrder(after, slices.Concat(rest[:i], rest[i+1:])) {
			return true
		}
	}
	return false
}

func TestTableAgreesWithAllOrders(t *testing.T) {
	rng, verdicts := rand.New(rand.NewPCG(1, 2)), map[bool]int{}
	for range 3000 {
		history := make([]TableTxn, 6)
		times := rng.Perm(2 * len(history))
		for i := range history {
			call, ret := int64(times[2*i]), int64(times[2*i+1])
			txn := TableTxn{Call: min(call, ret), Return: max(call, ret)}
			if rng.IntN(2) == 0 {
				txn.Steps = append(txn.Steps, &Count{Equal(ByOwner, Value{First: rng.IntN(2)}), rng.IntN(3)})
			}
			if rng.IntN(3) > 0 {
				txn.Steps = append(txn.Steps, &Write{Row: Row{Key: rng.IntN(3), Version: i + 1, Owner: rng.IntN(2)}})
			}
			if rng.IntN(4) == 0 {
				txn.Outcome = Unknown
			}
			history[i] = txn
		}
		fits := fitsSomeOrder(table{}, history)
		if err := Table(nil, history); fits != (err == nil) {
			t.Fatalf("an order exists: %t, but the result for %v is %v", fits, history, err)
		}
		verdicts[fits]++
	}
	if min(verdicts[true], verdicts[false]) < 500 {
		t.Errorf("the verdicts are one-sided: %v", verdicts)
	}
}
