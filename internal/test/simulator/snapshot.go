// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/place"
)

const seats = 3

// snapshot is what the service answers at the end of a scenario.
type snapshot struct {
	began Duration

	mu    sync.Mutex
	heads map[string]int // by address: the last turn, or 0
	// failures are the requests that got no answer.
	failures []error

	// commits has the ids of the effects whose transactions have committed.
	commits map[int]bool

	// These describe the accounts.
	keys, ranking []string
	count         int
	exported      int
	sums          map[string]int
	owners        map[int]string // by seat
	duplicates    int
	logs          map[string][]entry
	// wrong lists queries that contradict each other.
	wrong []string
}

func (s *snapshot) note(what string, err error) {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failures = append(s.failures, fmt.Errorf("%s: %w", what, err))
	}
}

func (w *world) takeSnapshot(number int) *snapshot {
	s := &snapshot{
		began:  now(),
		heads:  map[string]int{},
		sums:   map[string]int{},
		owners: map[int]string{},
		logs:   map[string][]entry{},
	}
	together(w.plan.addresses(), func(address string) {
		s.note(address, w.operate(number, func(o operator) error { return o.readHead(s, address) }))
	})
	s.note("queries", w.operate(number, func(o operator) error {
		if o.outsider == nil {
			return o.query(s)
		}
		ctx, cancel := context.WithTimeout(o.outsider, commandTimeout.std())
		defer cancel()
		o.ctx = ctx // a client outside the cluster reads by other paths
		return o.query(s)
	}))
	if w.plan.transacts {
		s.note(commitTable, w.operate(number, func(o operator) error { return o.readCommits(s) }))
	}
	s.note("runs", w.operate(number, operator.refreshRuns))
	// A majority answers also while one node's stores stay closed.
	for _, m := range w.members() {
		if n := w.nodeOn(m); n != nil && n.ctx.Err() == nil {
			s.note("the database of "+nodeName(m.number), n.service.DB.Err())
		}
	}
	return s
}

// readHead asks the process itself, and compares that with what is stored.
func (o operator) readHead(s *snapshot, address string) error {
	declaration, key := splitAddress(address)
	reply, err := o.node.build.processes[declaration].call(o.ctx, key, &Op{}, Message{Ping: true, ReadOnly: true})
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.heads[address] = reply.Execution
	s.mu.Unlock()
	if traitsOf(address).stored() {
		o.locked(func() { o.confirm(reply.Execution, byRead) })
		o.peek(o.node.number, address)
	}
	return nil
}

func (o operator) query(s *snapshot) (err error) {
	a := o.node.build.accounts
	s.keys, err = collect(o.node.build.processes[account].entities().Keys(o.ctx, ""))
	if err != nil {
		return err
	}
	s.count, err = a.kind.Count(o.ctx)
	if err != nil {
		return err
	}
	var export bytes.Buffer
	if err := a.kind.Export(o.ctx, &export); err != nil {
		return err
	}
	s.exported = bytes.Count(export.Bytes(), []byte("\n"))
	return errors.Join(o.querySums(s), o.queryRanking(s), o.querySeats(s), o.queryLogs(s))
}

func collect[T any](sequence iter.Seq2[T, error]) (list []T, _ error) {
	for element, err := range sequence {
		if err != nil {
			return nil, err
		}
		list = append(list, element)
	}
	return list, nil
}

func (o operator) querySums(s *snapshot) error {
	index := o.node.build.accounts.bySum
	all, err := collect(index.From(o.ctx, 0))
	if err != nil {
		return err
	}
	for _, hit := range all {
		if sum := o.node.build.sumOf(hit.Value); sum != 0 || !o.node.build.Reindexed {
			s.sums[hit.Key] += sum // a key that is listed twice gets a wrong sum
		}
	}
	if len(all) == 0 {
		return nil
	}
	lowest := all[0].Value
	equal, lookupErr := collect(index.Lookup(o.ctx, lowest))
	above, rangeErr := collect(index.Range(o.ctx, lowest+1, 1<<30))
	if err := errors.Join(lookupErr, rangeErr); err != nil {
		return err
	}
	if !slices.Equal(all, slices.Concat(equal, above)) {
		s.wrong = append(s.wrong, fmt.Sprintf("From gives %v, Lookup %v and Range %v", all, equal, above))
	}
	return nil
}

func (o operator) queryRanking(s *snapshot) error {
	for cursor := ""; ; {
		keys, next, err := o.node.build.accounts.ranking(o.ctx, cursor)
		s.ranking = append(s.ranking, keys...)
		if err != nil || next == "" {
			return err
		}
		cursor = next
	}
}

func (o operator) querySeats(s *snapshot) error {
	if !o.plan.claims {
		return nil
	}
	for seat := 1; seat <= seats; seat++ {
		key, _, err := o.node.build.accounts.bySeat.Find(o.ctx, seat)
		if err != nil {
			return err
		}
		s.owners[seat] = key
	}
	duplicates, err := o.place.Duplicates(o.ctx, account)
	s.duplicates = len(duplicates)
	return err
}

// queryLogs reads each log in one direction or the other.
func (o operator) queryLogs(s *snapshot) error {
	if !o.plan.uses[journal] {
		return nil
	}
	for i, address := range o.plan.addresses() {
		declaration, key := splitAddress(address)
		if declaration != account || strings.Contains(key, "-") { // scattered calls append nothing
			continue
		}
		order := []place.Order{place.Oldest, place.Newest}[i%2]
		var all []entry
		for cursor := ""; ; {
			page, next, err := o.node.build.accounts.page(o.ctx, key, cursor, order)
			if err != nil {
				return err
			}
			all = append(all, page...)
			cursor = next
			if next == "" {
				break
			}
		}
		if order == place.Newest {
			slices.Reverse(all)
		}
		s.logs[key] = all
		o.locked(func() {
			for _, got := range all {
				o.checkEntry(got)
			}
		})
		if err := o.checkLast(s, key, all); err != nil {
			return err
		}
	}
	return nil
}
