// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"iter"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/workflow"
)

// The declarations of the simulated service.
const (
	account = "account" // a Transactional kind, with a log and indexes
	ledger  = "ledger"  // a Saved kind
	session = "session" // a Transactional kind that expires
	gate    = "gate"    // a Transactional kind whose entities are state machines
	hub     = "hub"     // a Transactional singleton
	desk    = "desk"    // a tree with Transactional children
	cache   = "cache"   // a kind with SavedEvery
	draft   = "draft"   // a kind with SavedOnMove
	vault   = "vault"   // a Transactional kind in a place.Store
	relay   = "relay"   // a kind that is not saved

	journal  = "journal"  // the log of the accounts
	consumer = "consumer" // of the journal
	indexes  = "indexes"  // those of the accounts that are not unique
	mail     = "mail"     // a job type
	charge   = "charge"   // a job type with OnFailure, which only accounts and clients add
	payout   = "payout"   // a cron job
	record   = "record"   // the job type that reports commits
	order    = "order"    // a workflow
	parcel   = "parcel"   // a workflow, for children

	runsKind = "banyan_workflow"
	jobsKind = "banyan_jobs"
)

// traits says what the manual promises for a declaration.
type traits struct {
	keyed   bool // it is a kind
	durable bool // the database stores each turn, so that it can post and add jobs, and has receipts
	atomic  bool // an error rolls its turn back
	lazy    bool // a crash loses acknowledged turns
	posts   bool // it takes posts
}

var processTraits = map[string]traits{
	account: {keyed: true, durable: true, atomic: true, posts: true},
	ledger:  {keyed: true, durable: true, posts: true},
	session: {keyed: true, durable: true, atomic: true, posts: true},
	gate:    {keyed: true, durable: true, atomic: true, posts: true},
	hub:     {durable: true, atomic: true, posts: true},
	desk:    {durable: true, atomic: true},
	vault:   {keyed: true, atomic: true},
	cache:   {keyed: true, lazy: true},
	draft:   {keyed: true, lazy: true},
	relay:   {keyed: true},
}

func traitsOf(address string) traits { return processTraits[declarationOf(address)] }

// stored reports whether it is a kind in the database, which has reminders and can be read without a call.
func (t traits) stored() bool { return t.keyed && t.durable }

// process is a declaration of one build, without its types.
type process interface {
	call(ctx context.Context, key string, op *Op, m Message, opts ...banyan.CallOption) (Reply, error)
	cast(ctx context.Context, key string, m Message) error
	post(ctx context.Context, key string, m Message, opts ...place.PostOption) error
	postTx(tx *db.Tx, key string, m Message, opts ...place.PostOption) error
	remind(self *banyan.Self, name string, op *Op, m Message) error
	castAfter(self *banyan.Self, delay Duration, m Message)
	answer(ctx context.Context, m Message) error
	callStep(r *workflow.Run, name, key string, m Message, opts ...workflow.StepOption) (Reply, error)
	undoCall(key string, m Message, opts ...workflow.StepOption) workflow.StepOption
	// undoStep reverses a callStep by a step.
	undoStep(m Message, opts ...workflow.StepOption) workflow.StepOption

	// These need a kind.
	entities() entities
	peek(ctx context.Context, key string) (view, error)
	watch(ctx context.Context, key string) iter.Seq2[view, error]
}

// entities has the methods of a place.Kind that do not depend on its state.
type entities interface {
	Delete(ctx context.Context, key string) error
	Keys(ctx context.Context, prefix string) iter.Seq2[string, error]
}

type typedProcess[S state, E any] struct {
	kind   *place.Kind[S] // nil for a singleton or a tree
	dest   func(key string) banyan.Dest[S]
	header E
}

func kindProcess[S state, E any](kind *place.Kind[S], header E) typedProcess[S, E] {
	return typedProcess[S, E]{kind, func(key string) banyan.Dest[S] { return kind.Of(key) }, header}
}

func (p typedProcess[S, E]) call(ctx context.Context, key string, op *Op, m Message, opts ...banyan.CallOption) (Reply, error) {
	to, q := p.dest(key), request[S, E]{m, p.header}
	if m.Novel {
		return banyan.Call(ctx, to, novelRequest[S, E](q), opts...)
	}
	if !op.resolves() {
		return banyan.Call(ctx, to, q, opts...)
	}
	resolving, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	ref, err := to.Resolve(resolving)
	switch {
	case err != nil:
		return Reply{}, err
	case op.has(Routed):
		return banyan.Call(ctx, route.New(banyan.NodeOf(ctx), banyan.Refs(ref)), q, opts...)
	case op.has(Gathered):
		for reply := range banyan.CallAll(ctx, banyan.Refs(ref), q, opts...) {
			return reply.Value, reply.Err
		}
	}
	return banyan.Call(ctx, ref, q, opts...)
}

func (p typedProcess[S, E]) cast(ctx context.Context, key string, m Message) error {
	return banyan.Cast(ctx, p.dest(key), note[S, E]{m, p.header})
}

func (p typedProcess[S, E]) post(ctx context.Context, key string, m Message, opts ...place.PostOption) error {
	if m.Novel {
		return place.Post(ctx, p.dest(key), novelPost[S, E]{m, p.header}, opts...)
	}
	return place.Post(ctx, p.dest(key), posted[S, E]{m, p.header}, opts...)
}

func (p typedProcess[S, E]) postTx(tx *db.Tx, key string, m Message, opts ...place.PostOption) error {
	return place.PostTx(tx, p.dest(key), posted[S, E]{m, p.header}, opts...)
}

func (p typedProcess[S, E]) remind(self *banyan.Self, name string, op *Op, m Message) error {
	message := reminder[S, E]{m, p.header}
	switch {
	case op.has(Cron):
		return place.RemindCron(self, name, "* * * * *", message)
	case op.has(Every):
		return place.RemindEvery(self, name, max(op.Wait, second).std(), message)
	}
	return place.Remind(self, name, time.Now().Add(op.Wait.std()), message)
}

func (p typedProcess[S, E]) castAfter(self *banyan.Self, delay Duration, m Message) {
	banyan.CastAfter(self, delay.std(), note[S, E]{m, p.header})
}

func (p typedProcess[S, E]) answer(ctx context.Context, m Message) error {
	return place.Reply(ctx, posted[S, E]{m, p.header})
}

func (p typedProcess[S, E]) callStep(r *workflow.Run, name, key string, m Message, opts ...workflow.StepOption) (Reply, error) {
	if m.Novel {
		return workflow.Call(r, name, p.dest(key), novelRequest[S, E]{m, p.header}, opts...)
	}
	return workflow.Call(r, name, p.dest(key), request[S, E]{m, p.header}, opts...)
}

func (p typedProcess[S, E]) undoCall(key string, m Message, opts ...workflow.StepOption) workflow.StepOption {
	return workflow.UndoCall(p.dest(key), request[S, E]{m, p.header}, opts...)
}

func (typedProcess[S, E]) undoStep(m Message, opts ...workflow.StepOption) workflow.StepOption {
	return undoStep[request[S, E]](m, opts...)
}

func (p typedProcess[S, E]) entities() entities { return p.kind }

func (p typedProcess[S, E]) peek(ctx context.Context, key string) (view, error) {
	s, found, err := p.kind.Peek(ctx, key)
	if !found {
		return view{}, err
	}
	return s.view(), err
}

func (p typedProcess[S, E]) watch(ctx context.Context, key string) iter.Seq2[view, error] {
	return func(yield func(view, error) bool) {
		states := p.kind.Watch(ctx, key)
		if isPolled(key, "") {
			states = pollState(ctx, p.kind, key)
		}
		for s, err := range states {
			var v view
			var absent S
			if state(s) != state(absent) {
				v = s.view()
			}
			if !yield(v, err) {
				return
			}
		}
	}
}
