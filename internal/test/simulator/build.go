// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"io"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/workflow"
)

const (
	defaultShards = 2
	sessionLife   = 40 * second
	cachePeriod   = 2 * second
	desks         = 2
)

// build has the declarations of a Build. It has only those that the scenario uses, so that a shrunk one starts quickly.
type build struct {
	Build
	placed    []place.Placed
	processes map[string]process
	// jobs and workflows also have those that Without lists, which are not in placed.
	jobs      map[string]*place.Job[Message]
	workflows map[string]*workflow.Workflow[Message, Reply]
	recorder  *place.Job[int]
	tree      *place.Supervisor           // nil if it is not used
	tallies   *place.Kind[*tally]         // likewise
	lockers   *place.Kind[*locker]        // likewise
	sockets   *registry.Registry[*socket] // likewise
	tills     *place.Kind[*till]          // likewise
	vouchers  *place.Kind[*voucher]       // likewise, and in a build that is Retired
	accounts  accounts
	meterBuild
	memberBuild
}

// accounts has what only the kind "account" has, without its types.
type accounts struct {
	kind interface {
		Count(ctx context.Context) (int, error)
		Export(ctx context.Context, w io.Writer) error
		Move(ctx context.Context, shard int, to banyan.Atom) error
		Prune(ctx context.Context) (int, error)
		ShardOf(key string) int
		Where(ctx context.Context, key string) (banyan.Atom, error)
	}
	bySeat *place.UniqueIndex[int]
	bySum  *place.KeyIndex[int]
	// ranking returns a page of the keys that have had a turn, by their turns and then by their sum, descending.
	ranking func(ctx context.Context, cursor string) (keys []string, next string, err error)

	append func(self *banyan.Self, m Message) error
	add    func(self *banyan.Self, m Message) (cursor string, err error)
	// revise returns the entry that it has replaced.
	revise func(self *banyan.Self, cursor string, revision int) (entry, error)
	remove func(self *banyan.Self, cursor string) error
	page   func(ctx context.Context, key, cursor string, order place.Order) (page []entry, next string, err error)
	follow func(ctx context.Context, key, cursor string) iter.Seq2[entry, error]
}

// entry is what a read has seen of an Entry, or of an edit.
type entry struct {
	key, cursor            string
	token                  token
	from, amount, revision int
	replaces, deletes      string
	id                     string
}

func entryOf[F fields[F]](e place.Logged[Entry[F]]) entry {
	amount, _ := e.Entry.Extra.read()
	m := e.Entry.Message
	return entry{e.Key, e.LogCursor(), m.Token, m.From.execution(), amount, e.Entry.Revision, e.Replaces, e.Deletes, e.ID}
}

func (e entry) isEdit() bool { return e.replaces != "" || e.deletes != "" }

func (b *build) lacks(declaration string) bool { return slices.Contains(b.Without, declaration) }

// omits reports whether the code of the build lacks an op.
func (b *build) omits(op *Op) bool { return op.has(Novel) && b.Shape == Original }

// seatWait is how long a turn waits for an incomplete unique index before it fails.
const seatWait = 2 * second

// noteClaim records that a turn takes a seat. While the nodes disagree on the name of the unique index, the manual
// promises that such a turn waits and fails, so it counts as the program's own stall.
func (w *world) noteClaim() {
	w.mu.Lock()
	defer w.mu.Unlock()
	renamed := map[bool]bool{}
	for _, m := range w.machines {
		if !m.removed && m.build != nil {
			renamed[m.build.Renamed] = true
		}
	}
	if len(renamed) > 1 {
		w.noises = append(w.noises, &period{now(), now() + seatWait, "incomplete index"})
	}
}

func (w *world) declare(spec Build) *build {
	b := &build{
		Build:     spec,
		processes: map[string]process{},
		jobs:      map[string]*place.Job[Message]{},
		workflows: map[string]*workflow.Workflow[Message, Reply]{},
	}
	switch spec.Shape {
	case Original:
		declareRich[originalFields](w, b, originalHeader{}, "Extra.Cents")
	case Wider:
		declareRich[widerFields](w, b, widerHeader{"web"}, "Extra.Cents")
	case Retyped:
		declareRich[retypedFields](w, b, widerHeader{"web"}, "Extra.Euros")
	}
	w.declarePlain(b)
	w.declareWork(b)
	if w.scenario.AbsentReads {
		b.declareTallies()
	}
	if w.scenario.Devices {
		b.declareDevices(w.scenario)
	}
	if w.scenario.Members {
		b.declareMembers(w.scenario)
	}
	if w.plan.retires {
		b.declareVouchers()
	}
	return b
}

// add passes a declaration to the nodes of the build, if the scenario uses it.
func (w *world) add(b *build, name string, p place.Placed) {
	if w.plan.uses[name] && !b.lacks(name) {
		b.placed = append(b.placed, p)
	}
}

func construct[T any](ctx context.Context, self *banyan.Self) (*T, error) {
	return new(T), nodeOf(self).construct(ctx, self)
}

// declareRich declares what depends on the shape. dropped is the form of the amount that the shape does not write.
func declareRich[F fields[F], E any](w *world, b *build, header E, dropped string) {
	declareKind := func(name string, given ...place.Option) *place.Kind[*Rich[F]] {
		given = append(given, placeInternals.DefaultShards(defaultShards))
		if w.plan.retypes {
			given = append(given, place.Drop(dropped))
		}
		kind := place.Entities(name, construct[Rich[F]], w.scenario.optionsOf(name, given...)...)
		b.processes[name] = kindProcess(kind, header)
		w.add(b, name, kind)
		return kind
	}
	declareKind(ledger, place.Saved())
	declareKind(session, place.Transactional(), place.ExpireAfter(sessionLife.std()))

	given := slices.Concat(declareIndexes[F](w, b), declareJournal[F](w, b, dropped))
	b.accounts.kind = declareKind(account, append(given, place.Transactional())...)

	onFailure := place.OnFailure(func(m Message, err error) posted[*Rich[F], E] {
		return posted[*Rich[F], E]{w.reportFailure(m, err), header}
	})
	w.declareJob(b, charge, onFailure)
}

func declareIndexes[F fields[F]](w *world, b *build) (list []place.Option) {
	name := "seat"
	if b.Renamed {
		name = "seat2"
	}
	b.accounts.bySeat = place.Unique(name, func(s *Rich[F]) (int, bool) { return s.Seat, s.Seat != 0 })
	b.accounts.bySum = sumIndex[F](b)
	byTurns := place.IndexBy("turns",
		place.Where(func(s *Rich[F]) bool { return s.Turns > 0 }),
		place.Asc(func(s *Rich[F]) int { return s.Turns }),
		place.Desc(func(s *Rich[F]) float64 { return float64(s.Sum) }))
	b.accounts.ranking = func(ctx context.Context, cursor string) (keys []string, next string, err error) {
		rows, next, err := byTurns.Page(ctx, cursor, 3)
		for _, row := range rows {
			keys = append(keys, row.Key)
		}
		return keys, next, err
	}
	if w.plan.claims {
		list = append(list, b.accounts.bySeat)
	}
	if !b.lacks(indexes) {
		list = append(list, b.accounts.bySum, byTurns)
	}
	return list
}

func declareJournal[F fields[F]](w *world, b *build, dropped string) []place.Option {
	if !w.plan.uses[journal] {
		return nil
	}
	var keep []place.LogOption
	if s, ok := w.scenario.setting(journal, keepOption); ok {
		keep = append(keep, place.Keep(s.D.std()))
	}
	log := place.Log[Entry[F]](journal, keep...)
	newEntry := func(m Message) Entry[F] {
		var extra F
		op, _ := m.Token.parts()
		return Entry[F]{Message: m, Extra: extra.with(op, 0)}
	}
	b.accounts.append = func(self *banyan.Self, m Message) error { return log.Append(self, newEntry(m)) }
	b.accounts.add = func(self *banyan.Self, m Message) (string, error) { return log.Add(self, newEntry(m)) }
	b.accounts.remove = log.Delete
	b.accounts.revise = func(self *banyan.Self, cursor string, revision int) (entry, error) {
		stored, err := log.Get(self, cursor)
		if err != nil {
			return entry{}, err
		}
		old := entryOf(place.Logged[Entry[F]]{Key: place.Key(self), Cursor: cursor, Entry: stored})
		stored.Revision = revision
		return old, log.Replace(self, cursor, stored)
	}
	b.accounts.page = func(ctx context.Context, key, cursor string, order place.Order) ([]entry, string, error) {
		page, next, err := log.Page(ctx, key, cursor, 7, order)
		return entriesOf(page), next, err
	}
	b.accounts.follow = func(ctx context.Context, key, cursor string) iter.Seq2[entry, error] {
		return func(yield func(entry, error) bool) {
			entries := log.Follow(ctx, key, cursor)
			if isPolled(key, cursor) {
				entries = pollLog(ctx, log, key, cursor)
			}
			for e, err := range entries {
				if !yield(entryOf(e), err) {
					return
				}
			}
		}
	}
	w.add(b, consumer, log.Consume(consumer, func(ctx context.Context, batch []place.Logged[Entry[F]]) error {
		return nodeOf(ctx).consume(ctx, entriesOf(batch))
	}))
	if w.plan.retypes {
		return []place.Option{log, place.Drop(journal + ":" + dropped)}
	}
	return []place.Option{log}
}

func entriesOf[F fields[F]](list []place.Logged[Entry[F]]) (entries []entry) {
	for _, e := range list {
		entries = append(entries, entryOf(e))
	}
	return entries
}

func (w *world) declarePlain(b *build) {
	s := w.scenario
	declareKind := func(name string, given ...place.Option) {
		given = append(given, placeInternals.DefaultShards(defaultShards))
		kind := place.Entities(name, construct[Plain], s.optionsOf(name, given...)...)
		b.processes[name] = kindProcess(kind, originalHeader{})
		w.add(b, name, kind)
	}
	declareKind(cache, place.SavedEvery(cachePeriod.std()))
	declareKind(draft, place.SavedOnMove())
	declareKind(vault, place.Transactional(w.store))
	declareKind(relay, place.Unsaved())

	newGate := func(ctx context.Context, self *banyan.Self) (*Gate, error) {
		return &Gate{Machine: statem.In(0)}, nodeOf(self).construct(ctx, self)
	}
	gates := place.Entities(gate, newGate, s.optionsOf(gate, place.Transactional(), placeInternals.DefaultShards(defaultShards))...)
	b.processes[gate] = kindProcess(gates, originalHeader{})
	w.add(b, gate, gates)

	single := place.Singleton(hub, construct[Plain], s.optionsOf(hub, place.Transactional())...)
	b.processes[hub] = typedProcess[*Plain, originalHeader]{dest: func(string) banyan.Dest[*Plain] { return single }}
	w.add(b, hub, single)

	strategies := []supervisor.Strategy{supervisor.OneForOne, supervisor.RestForOne, supervisor.OneForAll}
	clerks := s.optionsOf(desk, place.Transactional(), place.Count(desks))
	b.tree = place.Tree(desk, strategies[s.Seed%3], supervisor.Intensity(20, time.Second),
		place.Child(supervisor.Worker("clerk", construct[Plain]), clerks...),
		place.Child(supervisor.Worker("porter", construct[Plain]), place.Near("clerk")))
	b.processes[desk] = typedProcess[*Plain, originalHeader]{dest: func(key string) banyan.Dest[*Plain] {
		return place.To[*Plain](b.tree, "clerk", must(strconv.Atoi(key)))
	}}
	w.add(b, desk, b.tree)
}

func (w *world) declareJob(b *build, name string, given ...place.JobOption) {
	run := func(ctx context.Context, m Message) error { return nodeOf(ctx).runJob(ctx, m) }
	b.jobs[name] = place.Jobs(name, run, w.scenario.jobOptionsOf(name, given...)...)
	w.add(b, name, b.jobs[name])
}

func (w *world) declareWork(b *build) {
	w.declareJob(b, mail)
	b.recorder = place.Jobs(record, func(ctx context.Context, id int) error { return nodeOf(ctx).recordCommit(id) })
	w.add(b, record, b.recorder)
	w.add(b, payout, place.Cron(payout, "* * * * *", func(ctx context.Context, at time.Time) error {
		return nodeOf(ctx).payOut(ctx, at)
	}))

	for _, name := range []string{order, parcel} {
		opts := []workflow.Option{workflow.Jobs(w.scenario.jobOptionsOf(name)...)}
		if s, ok := w.scenario.setting(name, keepOption); ok {
			opts = append(opts, workflow.Keep(s.D.std()))
		}
		b.workflows[name] = workflow.Define(name, func(r *workflow.Run, m Message) (Reply, error) {
			return (&flow{w, b, m.Token}).run(r)
		}, opts...)
		w.add(b, name, place.Bundle(b.workflows[name]))
	}
}
