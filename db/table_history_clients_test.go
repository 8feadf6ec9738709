// SPDX-License-Identifier: Apache-2.0

package db

// The program whose histories TestTableHistories checks: its builds, and its transactions.

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/proof/check"
)

func init() { banyan.RegisterType[check.Row]("#{}") }

const historyOwners, historyAmounts, historyCodes = 6, 4, 8

// historyBuild is an executable. It has the orders of its indexes, by their names.
type historyBuild struct {
	name    string
	indexes map[string]check.Order
}

var (
	buildWithout = historyBuild{"without", nil}
	buildFirst   = historyBuild{"first", map[string]check.Order{"owner": check.ByOwner, "code": check.ByCode}}
	buildAdded   = historyBuild{"added", map[string]check.Order{
		"owner": check.ByOwner, "code": check.ByCode, "amount": check.ByAmount}}
	buildRenamed = historyBuild{"renamed", map[string]check.Order{
		"holder": check.ByOwner, "serial": check.ByCode, "amount": check.ByAmount}}
	buildRemoved = historyBuild{"removed", map[string]check.Order{"code": check.ByCode, "amount": check.ByAmount}}
)

// historyProgram is one run of a build on a node.
type historyProgram struct {
	h     *tableHistory
	name  string
	db    *DB
	build historyBuild

	ctx       context.Context
	cancel    context.CancelFunc
	running   sync.WaitGroup
	killed    atomic.Bool // nothing that returns afterwards has reached a client
	evaluated atomic.Bool // the function of an index has run
	ready     atomic.Bool // NewTable has returned, and the fields below are set

	table   *Table[int, check.Row]
	indexes map[check.Order]*TableIndex[int, check.Row, check.Value]
	unique  *UniqueIndex[int, check.Row, check.Value] // nil if the build has none
	mirrors []*historyMirror
}

func (p *historyProgram) open(ctx context.Context) (err error) {
	options := slices.Clone(p.h.form.options)
	p.indexes, p.unique = map[check.Order]*TableIndex[int, check.Row, check.Value]{}, nil
	for name, order := range p.build.indexes {
		of := func(_ int, r check.Row) (check.Value, bool) {
			p.evaluated.Store(true)
			return order.Of(r)
		}
		index := Index(name, of)
		if order == check.ByCode {
			p.unique = Unique(name, of)
			index = &p.unique.TableIndex
		}
		index.x.function = func() string { return p.build.name } // as if it were another executable
		p.indexes[order], options = index, append(options, index)
	}
	p.table, err = NewTable[int, check.Row](ctx, p.db, "items", options...)
	return err
}

// run opens the table, and starts the clients.
func (p *historyProgram) run(seed uint64) {
	for p.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
		err := p.open(ctx)
		cancel()
		switch {
		case p.killed.Load():
			return
		case errors.Is(err, ErrExists) && p.h.duplicates:
			p.h.count("refused builds")
			p.removeDuplicates()
		case err != nil:
			p.h.t.Errorf("%s: %v", p.name, err)
			return
		default:
			p.startMirrors()
			p.ready.Store(true)
			for client := range uint64(2) {
				p.running.Go(func() { p.runClient(rand.New(rand.NewPCG(seed, client))) })
			}
			return
		}
	}
}

// removeDuplicates is what an operator does when a unique index is refused.
func (p *historyProgram) removeDuplicates() {
	tool := &historyProgram{h: p.h, name: p.name, db: p.db, build: buildWithout}
	if tool.open(p.ctx) != nil {
		return
	}
	p.table, p.indexes, p.unique = tool.table, nil, nil
	p.transact(p.db.Update, func(tx *historyTx) {
		taken := map[int]bool{}
		for _, r := range tx.read(check.Scan()) {
			if r.Code != 0 && taken[r.Code] {
				tx.write(check.Row{Key: r.Key})
			}
			taken[r.Code] = true
		}
	})
}

func (p *historyProgram) runClient(rng *rand.Rand) {
	for ; p.ctx.Err() == nil; pause(p.ctx, time.Duration(20+rng.IntN(200))*time.Millisecond) {
		if !p.h.enter() {
			continue
		}
		run, body, seed := p.db.Update, (*historyTx).change, rng.Uint64()
		if rng.IntN(3) == 0 {
			run, body = p.db.View, (*historyTx).inspect
		}
		p.transact(run, func(tx *historyTx) {
			tx.rng = rand.New(rand.NewPCG(seed, 0)) // the same for each attempt
			if p.h.form.lossy || tx.rng.IntN(10) == 0 {
				tx.read(check.Scan())
			}
			body(tx)
		})
		p.h.leave()
	}
}

var errHistoryRollback = errors.New("the client rolls back")

// transact runs a transaction, records it, and reports whether it has committed.
func (p *historyProgram) transact(run func(context.Context, func(*Tx) error) error, body func(*historyTx)) bool {
	ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
	defer cancel()
	txn := check.TableTxn{Client: p.name, Call: p.h.now()}
	err := run(ctx, func(tx *Tx) error {
		attempt := &historyTx{p: p, tx: tx}
		body(attempt)
		txn.Steps = attempt.steps
		return attempt.err
	})
	switch unknown, _ := errors.AsType[*UnknownError](err); {
	case err == nil:
	case err == errHistoryRollback && ctx.Err() == nil: // otherwise its reads were not validated
		txn.RolledBack = true
	case unknown != nil:
		p.h.count("unknown outcomes")
		txn.Outcome = p.outcome(unknown.ID)
	case errors.Is(err, ErrNoQuorum), errors.Is(err, ErrConflict), ctx.Err() != nil, p.killed.Load():
		txn.Outcome = check.Aborted
	default:
		p.h.t.Errorf("%s: %v, in %v", p.name, err, &txn)
		txn.Outcome = check.Aborted
	}
	txn.Return = p.h.now()
	if p.killed.Load() {
		txn.Outcome = check.Unknown
	}
	p.h.record(txn)
	return txn.Outcome == check.Committed
}

func (p *historyProgram) outcome(id TxID) check.Outcome {
	for ; p.ctx.Err() == nil; pause(p.ctx, tick) {
		switch committed, err := p.db.Outcome(p.ctx, id); {
		case errors.Is(err, ErrNoQuorum):
		case err != nil:
			return check.Unknown
		case committed:
			return check.Committed
		default:
			return check.Aborted
		}
	}
	return check.Unknown
}

// historyTx is one attempt at a transaction. After an error, its methods do nothing.
type historyTx struct {
	p     *historyProgram
	tx    *Tx
	rng   *rand.Rand
	steps []check.Step
	err   error
}

func isEqualQuery(q check.Query) bool { return q.To == check.Equal(q.Order, q.From).To }

func (t *historyTx) rowsOf(q check.Query) iter.Seq2[Row[int, check.Row], error] {
	switch index := t.p.indexes[q.Order]; {
	case q.Order == check.ByKey:
		return t.p.table.All(t.tx, Range[int]{})
	case q.Backward:
		return index.Backward(t.tx, Within(q.From, q.To))
	case isEqualQuery(q):
		return index.Lookup(t.tx, q.From)
	default:
		return index.Range(t.tx, Within(q.From, q.To))
	}
}

func (t *historyTx) read(q check.Query) (rows []check.Row) {
	if t.err != nil {
		return nil
	}
	for r, err := range t.rowsOf(q) {
		t.err = err
		if err != nil {
			return nil
		}
		rows = append(rows, r.Value)
		if len(rows) == q.Limit {
			break
		}
	}
	t.steps = append(t.steps, &check.Read{Query: q, Rows: rows})
	return rows
}

func rowIf(found bool, r check.Row) []check.Row {
	if !found {
		return nil
	}
	return []check.Row{r}
}

func readOfKey(key int, found bool, r check.Row) *check.Read {
	return &check.Read{Query: check.Equal(check.ByKey, check.Value{First: key}), Rows: rowIf(found, r)}
}

func (t *historyTx) get(key int) (r check.Row) {
	if t.err != nil {
		return r
	}
	r, found, err := t.p.table.Lookup(t.tx, key)
	t.steps, t.err = append(t.steps, readOfKey(key, found, r)), err
	return r
}

func (t *historyTx) count(q check.Query) (n int) {
	switch {
	case t.err != nil:
		return 0
	case isEqualQuery(q):
		n, t.err = t.p.indexes[q.Order].Count(t.tx, q.From)
	default:
		n, t.err = t.p.indexes[q.Order].CountRange(t.tx, Within(q.From, q.To))
	}
	t.steps = append(t.steps, &check.Count{Query: check.Query{Order: q.Order, From: q.From, To: q.To}, N: n})
	return n
}

func (t *historyTx) find(code int) {
	if t.err != nil {
		return
	}
	q := check.Equal(check.ByCode, check.Value{First: code})
	r, found, err := t.p.unique.Find(t.tx, q.From)
	if errors.Is(err, ErrExists) {
		q.Limit = 2
		t.steps = append(t.steps, &check.Count{Query: q, N: 2})
		return
	}
	t.steps, t.err = append(t.steps, &check.Read{Query: q, Rows: rowIf(found, r.Value)}), err
}

func (t *historyTx) write(r check.Row) (refused bool) {
	w := &check.Write{Row: r, Unique: t.p.unique != nil}
	switch {
	case t.err != nil:
		return false
	case r.Version == 0:
		t.err = t.p.table.Delete(t.tx, r.Key)
	default:
		t.err = t.p.table.Put(t.tx, r.Key, r)
	}
	if errors.Is(t.err, ErrExists) {
		w.Refused, t.err = true, nil
	}
	t.steps = append(t.steps, w)
	return w.Refused
}

func (t *historyTx) newRow() check.Row {
	r := check.Row{Key: t.rng.IntN(check.TableKeys), Version: int(t.p.h.now())}
	r.Owner, r.Amount = t.rng.IntN(historyOwners), t.rng.IntN(historyAmounts)
	if t.rng.IntN(2) == 0 && (t.p.unique != nil || t.p.h.duplicates) {
		r.Code = 1 + t.rng.IntN(historyCodes)
	}
	return r
}

// newQuery returns one that the build has an index for, or else a scan.
func (t *historyTx) newQuery() check.Query {
	order := check.ByOwner + check.Order(t.rng.IntN(3))
	if t.p.indexes[order] == nil {
		order = check.ByCode
	}
	if t.p.indexes[order] == nil {
		return check.Scan()
	}
	r := t.newRow()
	r.Code = 1 + t.rng.IntN(historyCodes)
	from, _ := order.Of(r)
	q := check.Equal(order, from)
	if t.rng.IntN(2) == 0 {
		q.To = check.Value{First: from.First + t.rng.IntN(3), Second: t.rng.IntN(historyAmounts + 1)}
	}
	q.Backward, q.Limit = t.rng.IntN(3) == 0, max(0, t.rng.IntN(6)-2)
	return q
}

// inspect runs a few queries, whose results must be of one moment.
func (t *historyTx) inspect() {
	for range 1 + t.rng.IntN(2) {
		switch q, kind := t.newQuery(), t.rng.IntN(4); {
		case kind == 0 && q.Order == check.ByCode:
			t.find(q.From.First)
		case kind == 1 && q.Order != check.ByKey:
			t.count(q)
		case q.Order == check.ByKey:
			t.get(t.rng.IntN(check.TableKeys))
		default:
			t.read(q)
		}
	}
}

// change writes rows. Most of its kinds read nothing but an index, so no other read hides a missing validation.
func (t *historyTx) change() {
	r := t.newRow()
	switch kind := t.rng.IntN(8); {
	case kind < 2 && t.p.indexes[check.ByOwner] != nil: // at most three rows for an owner, who is much in demand
		r.Owner = 0
		owned := check.Equal(check.ByOwner, check.Value{})
		if t.count(owned) < 3 {
			t.write(r)
		} else if rows := t.read(owned); len(rows) > 0 {
			t.write(check.Row{Key: rows[t.rng.IntN(len(rows))].Key})
		}
	case kind == 2 && t.p.unique != nil: // a race for a code, whose loser frees it
		r.Code = 1
		if !t.write(r) {
			break
		}
		for _, owner := range t.read(check.Equal(check.ByCode, check.Value{First: r.Code})) {
			t.write(check.Row{Key: owner.Key})
		}
	case kind == 3: // the indexed values stay
		if old := t.get(r.Key); old.Version != 0 {
			old.Version = r.Version
			t.write(old)
		}
	case kind == 4:
		t.write(check.Row{Key: r.Key})
	case kind == 5: // it sees its own writes
		t.write(r)
		t.write(t.newRow())
		t.inspect()
	case kind == 6:
		t.inspect()
		t.write(r)
	default:
		t.write(r)
	}
	if t.err == nil && t.rng.IntN(20) == 0 {
		t.err = errHistoryRollback
	}
}

// historyMirror is a copy of the table that notices keep.
type historyMirror struct {
	name string

	mu   sync.Mutex
	rows [check.TableKeys]check.Row
}

func (m *historyMirror) list() []check.Row {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.rows[:]), func(r check.Row) bool { return r.Version == 0 })
}

func (p *historyProgram) startMirrors() {
	add := func(kind string) *historyMirror {
		p.mirrors = append(p.mirrors, &historyMirror{name: fmt.Sprintf("the %s on %s", kind, p.name)})
		return p.mirrors[len(p.mirrors)-1]
	}
	followed := add("follower")
	p.running.Go(func() { p.follow(followed) })
	if p.h.scansOn(p.name) {
		scanned := add("subscriber")
		p.running.Go(func() { p.subscribe(scanned) })
	}
}

// follow records each change as a read of its row, between the previous call that had the row and this one. So the
// checker finds a row that goes back, and a View that misses a change that has been reported.
func (p *historyProgram) follow(m *historyMirror) {
	began := p.h.now()
	reported := map[int]int64{} // when the last call with a row returned
	err := p.table.Follow(p.ctx, func(changes []Change[int, check.Row]) error {
		now := p.h.now()
		if p.killed.Load() {
			return ErrClosed
		}
		m.mu.Lock()
		for _, c := range changes {
			m.rows[c.Key] = c.Value
			read := readOfKey(c.Key, !c.Deleted, c.Value)
			previous := max(began, reported[c.Key])
			p.h.record(check.TableTxn{Client: m.name, Call: previous, Return: now, Steps: []check.Step{read}})
		}
		m.mu.Unlock()
		if len(changes) > 0 && now%4 == 0 { // changes are merged meanwhile
			p.transact(p.db.View, func(tx *historyTx) { tx.get(changes[0].Key) })
			pause(p.ctx, 200*time.Millisecond)
		}
		returned := p.h.now()
		for _, c := range changes {
			reported[c.Key] = returned
		}
		return nil
	})
	if !p.killed.Load() {
		p.h.t.Errorf("%s: %v", m.name, err)
	}
}

// subscribe scans the table after each notice.
func (p *historyProgram) subscribe(m *historyMirror) {
	exited := make(chan struct{})
	_, err := banyan.Go(databaseOf(p.db).member.node, func(self *banyan.Self) error {
		defer close(exited)
		p.table.Subscribe(self)
		for ; ; pause(p.ctx, time.Second) {
			if _, err := banyan.ReceiveOf[Changed](p.ctx, self); err != nil {
				return nil
			}
			var rows []check.Row
			for !p.transact(p.db.View, func(tx *historyTx) { rows = tx.read(check.Scan()) }) && p.ctx.Err() == nil {
				pause(p.ctx, tick)
			}
			m.mu.Lock()
			clear(m.rows[:])
			for _, r := range rows {
				m.rows[r.Key] = r
			}
			m.mu.Unlock()
		}
	})
	if err == nil {
		<-exited
	} else if !p.killed.Load() {
		p.h.t.Errorf("%s: %v", m.name, err)
	}
}
