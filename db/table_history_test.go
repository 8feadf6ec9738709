// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db/internal/proof/check"
	"github.com/banyan-go/banyan/db/internal/txn"
)

var (
	historySeeds = flag.Uint64("history.seeds", 2, "how many histories TestTableHistories runs")
	historyFirst = flag.Uint64("history.first", 0, "the first seed of TestTableHistories")
)

type historyForm struct {
	name    string
	options []TableOption
	lossy   bool // a kill may lose rows, so each transaction scans the table, and is checked alone
}

var historyForms = []historyForm{
	{name: "partitioned", options: []TableOption{Partitioned()}},
	{name: "one slot"},
	{name: "partitioned, with copies in memory", options: []TableOption{Partitioned(), Stored(DiskRAM)}},
	{name: "one slot, everywhere in memory", options: []TableOption{Stored(DiskRAM), Replicas(Everywhere)}},
	{name: "four partitions", options: []TableOption{PartitionBy("rest", func(k int) []byte { return []byte{byte(k % 4)} })}},
	{name: "partitioned, in memory", options: []TableOption{Partitioned(), Stored(RAM)}},
	{name: "partitioned, once in memory", options: []TableOption{Partitioned(), Stored(RAM), Replicas(1)}, lossy: true},
}

// historyRollouts are the builds that a cluster goes through.
var historyRollouts = [][]historyBuild{
	{buildWithout, buildAdded},
	{buildFirst, buildRenamed},
	{buildAdded, buildWithout, buildRemoved},
	{buildFirst, buildAdded, buildFirst},
	{buildWithout, buildFirst, buildRemoved},
}

// TestTableHistories runs clients of indexes, followers and subscribers during rolling updates and faults. A seed
// decides the cluster, the faults and the transactions, but not how goroutines are scheduled.
func TestTableHistories(t *testing.T) {
	for seed := *historyFirst; seed < *historyFirst+*historySeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newTableHistory(t, seed).run() })
		})
	}
}

// tableHistory is a cluster, and what its clients have seen.
type tableHistory struct {
	*party
	seed       uint64
	form       historyForm
	duplicates bool // builds without the unique index write codes too
	latency    time.Duration

	// Only the test's goroutine uses these.
	rng        *rand.Rand
	programs   map[string]*historyProgram
	operations sync.WaitGroup // of an operator, alongside the faults

	clock atomic.Int64 // virtual time would give many events the same time

	mu     sync.Mutex
	txns   []check.TableTxn
	counts map[string]int
	held   bool // clients begin no transaction
	active int  // transactions of clients
}

func newTableHistory(t *testing.T, seed uint64) *tableHistory {
	h := &tableHistory{seed: seed, form: historyForms[seed%uint64(len(historyForms))],
		rng: rand.New(rand.NewPCG(seed, 85)), programs: map[string]*historyProgram{}, counts: map[string]int{}}
	h.duplicates = seed%2 == 1
	h.latency = time.Duration(2+h.rng.IntN(8)) * time.Millisecond
	h.party = newParty(t, []int{4, 3, 5}[seed%3], Options{},
		banyantest.Seed(seed+1), banyantest.Latency(h.latency/4, h.latency))
	h.opts.Expect = sims(h.names[:3])
	for _, name := range h.names {
		h.fs[name] = vfs.NewCrashableMem()
	}
	h.start(h.names[:3]...)
	for _, name := range h.names[3:] {
		h.opts.NoReplicas = h.storesNothing(name)
		h.start(name)
	}
	h.until(time.Minute, "three voters", func() bool { return strings.HasPrefix(h.shape(txn.MetaGroup), "3+") })
	return h
}

func (h *tableHistory) storesNothing(name string) bool { return name == "n4@sim" }

// scansOn reports whether a program has a subscriber. Scans are expensive, so only the last node has one.
func (h *tableHistory) scansOn(program string) bool {
	return strings.HasPrefix(program, h.names[len(h.names)-1])
}

func (h *tableHistory) now() int64 { return h.clock.Add(1) }

func (h *tableHistory) record(t check.TableTxn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.txns = append(h.txns, t)
}

func (h *tableHistory) count(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[what]++
}

// enter reports whether a client may begin a transaction. If so, it must call leave.
func (h *tableHistory) enter() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.held {
		h.active++
	}
	return !h.held
}

func (h *tableHistory) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.active--
}

// hold stops or resumes the clients, and reports whether all are idle.
func (h *tableHistory) hold(on bool) (idle bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = on
	return h.active == 0
}

func (h *tableHistory) logf(format string, args ...any) {
	h.t.Helper()
	h.t.Logf("%s, event %d: %s", time.Now().Format("04:05.000"), h.clock.Load(), fmt.Sprintf(format, args...))
}

// wait lets up to twice the mean pass.
func (h *tableHistory) wait(mean time.Duration) {
	pause(h.t.Context(), time.Duration(h.rng.Int64N(int64(2*mean))))
}

func (h *tableHistory) anyNode() string { return h.names[h.rng.IntN(len(h.names))] }

func (h *tableHistory) run() {
	defer h.judge()
	defer h.stopAll()
	rollout := historyRollouts[h.seed%uint64(len(historyRollouts))]
	h.logf("%s, on %d nodes, duplicates: %t", h.form.name, len(h.names), h.duplicates)
	first := []func(*DB) error{h.split}
	if h.seed%8 == 1 || h.seed%8 == 6 {
		h.downgrade()
		first = append(first, h.upgrade)
	}
	for _, name := range h.names {
		h.launch(name, rollout[0])
	}
	h.settle()
	h.roll(rollout[1], first...)
	for _, build := range rollout[2:] {
		h.roll(build, h.abandonIndex)
	}
	h.hold(true)
	h.race()
	h.converge("all rows are indexed", func() error { return h.auditIndexes(true) })
}

// roll is a rolling update under faults. Two nodes are killed for it. The others only get a new program, which costs
// less CPU time.
func (h *tableHistory) roll(build historyBuild, operations ...func(*DB) error) {
	nodes := slices.Clone(h.names)
	h.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	first, last := nodes[0], nodes[len(nodes)-1]
	for _, operation := range operations {
		h.operate(operation, h.dbs[last])
	}
	h.interruptBuild(h.restart(first, build))
	h.restart(first, build)
	for _, name := range nodes[1 : len(nodes)-1] { // they build alongside the first
		h.wait(100 * time.Millisecond)
		h.logf("%s gets the build %q", name, build.name)
		h.programs[name].stop()
		h.launch(name, build)
	}
	h.disturb()
	h.settle()
	h.restart(last, build)
	h.disturb()
	h.settle()
}

func (h *tableHistory) launch(node string, build historyBuild) *historyProgram {
	p := &historyProgram{h: h, name: node + "/" + build.name, db: h.dbs[node], build: build}
	p.ctx, p.cancel = context.WithCancel(h.t.Context())
	h.programs[node] = p
	seed := h.rng.Uint64()
	p.running.Go(func() { p.run(seed) })
	return p
}

func (p *historyProgram) stop() {
	p.killed.Store(true)
	p.cancel()
	p.running.Wait()
}

func (h *tableHistory) stopAll() {
	for _, p := range h.programs {
		p.stop()
	}
	h.operations.Wait()
}

// restart kills a node, which loses what it has not synced, and starts a build on it.
func (h *tableHistory) restart(name string, build historyBuild) *historyProgram {
	h.logf("kill %s, for the build %q", name, build.name)
	h.count("kills")
	h.programs[name].killed.Store(true)
	h.sim.Kill(name)
	h.fs[name] = h.fs[name].(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
	h.programs[name].stop()
	h.stop(name)
	h.wait(700 * time.Millisecond)
	h.opts.NoReplicas = h.storesNothing(name)
	h.reboot(name)
	return h.launch(name, build)
}

// race lets all nodes claim a new owner at the same moment, and then a new code. Each time, only one may succeed.
func (h *tableHistory) race() {
	together := func(claim func(*historyTx, check.Row)) {
		var racers sync.WaitGroup
		keys := h.rng.Perm(check.TableKeys)
		for i, name := range h.names {
			p, r := h.programs[name], check.Row{Key: keys[i], Version: int(h.now())}
			racers.Go(func() { p.transact(p.db.Update, func(tx *historyTx) { claim(tx, r) }) })
		}
		racers.Wait()
	}
	for round := 1; round <= 3 && !h.form.lossy; round++ {
		together(func(tx *historyTx, r check.Row) {
			r.Owner, r.Amount = historyOwners+round, 1
			q := check.Equal(check.ByOwner, check.Value{First: r.Owner})
			if tx.p.indexes[q.Order] == nil {
				q = check.Equal(check.ByAmount, check.Value{First: r.Owner, Second: r.Amount})
			}
			if tx.count(q) == 0 {
				tx.write(r)
			}
		})
		together(func(tx *historyTx, r check.Row) {
			r.Code = historyCodes + round
			tx.write(r)
		})
	}
}

// interruptBuild returns at some moment while a program builds or verifies its indexes, if it has any.
func (h *tableHistory) interruptBuild(p *historyProgram) {
	h.until(time.Minute, "a build begins", func() bool { return p.evaluated.Load() || p.ready.Load() })
	h.wait(10 * h.latency)
	if !p.ready.Load() {
		h.count("kills during a build")
	}
}

// disturb causes a fault of the network, which may hit a build.
func (h *tableHistory) disturb() {
	h.wait(200 * time.Millisecond)
	a, b := h.anyNode(), h.anyNode()
	lasts := time.Duration(h.rng.IntN(3000)) * time.Millisecond
	fault := []string{"pause", "isolate", "drop", "partition", "reset", "delay"}[h.rng.IntN(6)]
	switch {
	case fault == "isolate":
		h.sim.Isolate(a)
	case fault == "pause" || a == b:
		fault = "pause"
		h.sim.Host(a).Pause(lasts)
	case fault == "drop":
		h.sim.Drop(a, b)
	case fault == "partition":
		h.sim.Partition(a, b)
	case fault == "reset":
		h.sim.Reset(a, b)
	default:
		h.sim.Delay(a, b, 0, 150*time.Millisecond)
	}
	h.logf("%s %s (%s) for %v", fault, a, b, lasts)
	h.count("network faults")
	pause(h.t.Context(), lasts)
	h.hold(h.rng.IntN(2) == 0) // later writes could hide a change that a mirror has missed
	h.sim.HealAll()
	if a != b {
		h.sim.Delay(a, b, h.latency/4, h.latency)
	}
	h.reconnect()
}

// reconnect does what package cluster would.
func (h *tableHistory) reconnect() {
	for i, a := range h.names {
		for _, b := range h.names[i+1:] {
			h.until(time.Minute, "a connection", func() bool { return h.sim.Node(a).Connect(h.t.Context(), banyan.Atom(b)) == nil })
		}
	}
}

// operate begins an operation soon, and repeats it until it succeeds.
func (h *tableHistory) operate(operation func(*DB) error, d *DB) {
	delay := time.Duration(h.rng.IntN(4000)) * time.Millisecond
	h.operations.Go(func() {
		pause(h.t.Context(), delay)
		err := operation(d)
		for attempt := 0; err != nil && attempt < 20; attempt++ {
			pause(h.t.Context(), time.Second)
			err = operation(d)
		}
		if err != nil {
			h.t.Errorf("an operation fails: %v", err)
		}
	})
}

func (h *tableHistory) split(d *DB) error {
	h.logf("split")
	return databaseOf(d).splitAll(h.t.Context(), 1)
}

func (h *tableHistory) upgrade(d *DB) error {
	h.logf("upgrade")
	return d.Upgrade(h.t.Context())
}

// downgrade gives the new database the version of one that an older release has created.
func (h *tableHistory) downgrade() {
	h.try(h.names[0], func(tx *Tx) error { return versionTable.Put(tx, versionKey, versionRow{Now: txn.VersionSplits}) })
	pause(h.t.Context(), time.Second)
	for _, d := range h.dbs {
		databaseOf(d).knownVersion.Store(txn.VersionSplits)
	}
}

// abandonIndex removes the oldest index, as a build without it does after a day. Other nodes may still declare it.
func (h *tableHistory) abandonIndex(d *DB) error {
	table, err := NewTable[int, check.Row](h.t.Context(), d, "items", h.form.options...)
	if err != nil || len(table.core.newest.Load().Indexes) == 0 {
		return err
	}
	oldest := table.core.newest.Load().Indexes[0]
	h.logf("remove the index %q", oldest.Name)
	return table.core.dropIndexes(h.t.Context(), func(s storedIndex) bool { return s.ID == oldest.ID })
}

// converge waits until a check passes.
func (h *tableHistory) converge(what string, check func() error) {
	h.t.Helper()
	err := check()
	for end := time.Now().Add(time.Minute); err != nil && time.Now().Before(end); err = check() {
		pause(h.t.Context(), 500*time.Millisecond)
		h.reconnect()
	}
	if err != nil {
		h.t.Fatalf("not within a minute: %s: %v", what, err)
	}
}

// settle stops the clients, and checks the mirrors and the stored entries before later writes can correct them.
func (h *tableHistory) settle() {
	h.converge("all programs start", func() error {
		for _, p := range h.programs {
			if !p.ready.Load() {
				return fmt.Errorf("%s has not opened the table", p.name)
			}
		}
		return nil
	})
	h.operations.Wait()
	h.wait(500 * time.Millisecond)
	h.until(time.Minute, "the clients are idle", func() bool { return h.hold(true) })
	h.converge("the mirrors equal the table", h.auditMirrors)
	h.converge("the entries match the rows", func() error { return h.auditIndexes(false) })
	if h.t.Failed() {
		h.t.FailNow()
	}
	h.hold(false)
}

func (h *tableHistory) auditMirrors() error {
	var rows []check.Row
	reader := h.programs[h.names[0]]
	if !reader.transact(reader.db.View, func(tx *historyTx) { rows = tx.read(check.Scan()) }) {
		return errors.New("the table cannot be read")
	}
	for _, p := range h.programs {
		for _, m := range p.mirrors {
			if have := m.list(); !slices.Equal(have, rows) {
				return fmt.Errorf("%s has\n%v, and the table\n%v", m.name, have, rows)
			}
		}
	}
	return nil
}

// auditIndexes compares what is stored under each number of an index with the rows. With finished, the indexes of the
// running build must be complete and checked, and only a duplicate may be pending.
func (h *tableHistory) auditIndexes(finished bool) error {
	p := h.programs[h.names[0]]
	for order := range p.indexes { // only transactions start the work in the background
		if finished || h.form.lossy {
			p.transact(p.db.View, func(tx *historyTx) {
				tx.read(check.Scan())
				tx.read(check.Query{Order: order, To: check.Value{First: historyCodes + 1}})
			})
		}
	}
	return p.db.View(h.t.Context(), func(tx *Tx) error {
		a, err := readIndexAudit(tx, p.table)
		if err != nil || a.lost && !finished {
			return err
		}
		for name := range p.build.indexes {
			if finished && !slices.ContainsFunc(a.indexes, func(s storedIndex) bool { return s.Name == name && s.Complete != 0 }) {
				return fmt.Errorf("index %q is not complete", name)
			}
		}
		for _, s := range a.indexes {
			_, declared := p.build.indexes[s.Name]
			err = errors.Join(err, a.takeIndex(s, finished && declared))
		}
		if err == nil && len(a.stored) > 0 {
			err = fmt.Errorf("rows of indexes are left over: %q", slices.Sorted(maps.Keys(a.stored)))
		}
		return err
	})
}

// indexAudit is a table at one moment.
type indexAudit struct {
	table   *Table[int, check.Row]
	indexes []storedIndex
	lost    bool // a group has lost its rows, and the indexes have not been built again
	rows    []check.Row
	stored  map[string]string // the rows of all indexes that the table has ever had, until they are accounted for
}

func readIndexAudit(tx *Tx, table *Table[int, check.Row]) (*indexAudit, error) {
	def, err := tx.current(table.core.tableRef)
	if err != nil {
		return nil, err
	}
	a := &indexAudit{table: table, indexes: def.Indexes, stored: map[string]string{}}
	a.lost, err = tx.hasLostRows(table.core.tableRef)
	if err != nil {
		return nil, err
	}
	for r, err := range table.All(tx, Range[int]{}) {
		if err != nil {
			return nil, err
		}
		a.rows = append(a.rows, r.Value)
	}
	next, _, err := tx.get(nextKey())
	if err != nil {
		return nil, err
	}
	for id := def.ID + 1; id < binary.BigEndian.Uint32(next); id++ { // there is no other table
		ref := table.core.tableRef
		ref.id = id
		ranges := ref.ranges(tx.layout())
		if ref.part == "" { // in the slot of the table
			ranges[0].From = txn.Prefix(table.core.slot, id)
			ranges[0].To = txn.After(ranges[0].From)
		}
		err = errors.Join(err, tx.rows(ranges, false, func(key, value []byte) bool {
			a.stored[string(key)] = string(value)
			return true
		}))
	}
	return a, err
}

// takeIndex accounts for the record and the entry of each row.
func (a *indexAudit) takeIndex(s storedIndex, finished bool) error {
	order, known := buildAdded.indexes[s.Name]
	if !known {
		order = buildRenamed.indexes[s.Name]
	}
	x, keys := Index(s.Name, func(_ int, r check.Row) (check.Value, bool) { return order.Of(r) }).x, a.table.core.keysOf(&s)
	for k := 0; k < check.TableKeys && !finished; k++ { // the leading build has yet to check these, also if they are gone
		delete(a.stored, string(keys.unchecked(a.table.at(k))))
	}
	for _, r := range a.rows {
		value, err := x.valueOf(&r.Key, &r)
		if err != nil {
			return err
		}
		key := a.table.at(r.Key)
		entry, recorded := string(keys.entry(value, key)), a.stored[string(keys.record(key))]
		duplicate := s.Unique && r.Code != 0 &&
			slices.ContainsFunc(a.rows, func(other check.Row) bool { return other != r && other.Code == r.Code })
		switch stored, exists := a.stored[recorded]; {
		case recorded == "" && (entry == "" || s.Complete == 0):
			continue
		case recorded == entry && stored == string(key):
		case recorded == string(keys.pending(key)) && exists && (!finished || duplicate):
		default:
			return fmt.Errorf("index %q: the row %v needs the entry %q, and has %q = %q", s.Name, r, entry, recorded, stored)
		}
		delete(a.stored, recorded)
		delete(a.stored, string(keys.record(key)))
	}
	return nil
}

// judge checks the history, and that it has enough to show anything.
func (h *tableHistory) judge() {
	for _, t := range h.txns {
		if t.Outcome != check.Committed {
			continue
		}
		if strings.HasPrefix(t.Client, "the follower") {
			h.counts["changes"]++
			continue
		}
		h.counts["commits"]++
		if scan, ok := t.Steps[0].(*check.Read); h.form.lossy && ok && scan.Query == check.Scan() {
			if err := check.Table(scan.Rows, []check.TableTxn{t}); err != nil {
				h.t.Error(err)
			}
		}
	}
	h.t.Logf("%d transactions and changes: %v", len(h.txns), h.counts)
	if !h.form.lossy {
		if err := check.Table(nil, h.txns); err != nil {
			h.t.Error(err)
		}
	}
	if !h.t.Failed() && h.counts["commits"] < 100 {
		h.t.Errorf("only %d transactions have committed", h.counts["commits"])
	}
}
