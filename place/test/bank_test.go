// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// The bank is a seeded system test in virtual time. Five nodes, and a sixth that joins, keep accounts (entities), a
// treasury (a singleton) and rate desks (children of a tree) in the database. One teller per node sends operations
// while events hit the cluster. An audit then compares the journals with what the tellers were told.
//
//   - "graceful" has only moves, drains, a join and sleep. No operation may fail, and every cast must arrive.
//   - "faults" adds resets, partitions and kills. An operation that failed must take effect entirely or not at all.
//
// The seed selects operations and events, but not the order in which goroutines run: repeat a seed with -count.
//
//	BANYAN_TESTS=all go test ./place -run TestBank -seed 1 -schedules 30
//
// All files but bank_transactional_test.go also compile at commit 6fe7244, where TestBankSaved fails.

func TestBankSaved(t *testing.T) { runBanks(t, place.Saved(), false) }

func runBanks(t *testing.T, saving place.Option, transactional bool) {
	needs.Time(t)
	seeds := uint64(1) // a run takes several seconds, so the default of -schedules is too high
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "schedules" {
			seeds = uint64(*schedules)
		}
	})
	for _, variant := range []string{"graceful", "faults"} {
		for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
			t.Run(fmt.Sprint(variant, "/seed", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := &bank{t: t, transactional: transactional, faults: variant == "faults"}
					b.open(saving)
					b.run(seed)
					b.audit()
				})
			})
		}
	}
}

const (
	bankShards  = 12
	bankDesks   = 2
	bankOpening = 1000            // the balance that an account's constructor sets
	bankSettle  = 6 * time.Second // longer than any reminder
	// bankTreasuryKey stands for the treasury among the keys of accounts.
	bankTreasuryKey = "treasury"
)

var bankNodes = []string{"n1@sim", "n2@sim", "n3@sim", "n4@sim", "n5@sim"}

// bank is one run. Handlers use it to find each other and to report errors, never to keep state.
type bank struct {
	t                     *testing.T
	transactional, faults bool

	shop     *shop
	placed   []place.Placed
	accounts *place.Kind[*bankAccount]
	treasury *place.Single[*bankTreasury]
	rates    *place.Supervisor
	nodes    []string // grows with the join; only events and the audit use it
	tellers  []*bankTeller

	closing atomic.Bool // tellers stop, and Terminate does nothing more
	ids     atomic.Int64
	errors  atomic.Int64

	mu       sync.Mutex
	expected map[string]bankExpectation // by the ID of an operation
	quoted   map[string]int             // acknowledged quotes: the desk, by ID
	checks   []func()                   // further steps of the audit
}

// bankExpectation is what the journals must have under one ID.
type bankExpectation struct {
	legs    map[string]int // the amount for each key; empty if the operation must leave no trace
	certain bool           // false: the journals may also have none of the legs
}

func (b *bank) open(saving place.Option) {
	b.expected, b.quoted, b.nodes = map[string]bankExpectation{}, map[string]int{}, slices.Clone(bankNodes)
	b.accounts = place.Entities("account", b.newAccount, saving, place.Shards(bankShards), place.Idle(time.Second))
	b.treasury = place.Singleton("treasury", newBankTreasury, saving)
	b.rates = place.Tree("rates", supervisor.OneForOne, supervisor.Intensity(100, time.Second),
		place.Child(supervisor.Worker("desk", newBankDesk), place.Count(bankDesks), saving))
	b.placed = []place.Placed{b.accounts, b.treasury, b.rates}
	dir := ""
	if b.faults {
		dir = folder(b.t)
	}
	log := slog.New(slog.NewTextHandler(b.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr { // injected panics would fill the log with stacks
			return slog.String(a.Key, fmt.Sprintf("%.200s", a.Value))
		}}))
	b.shop = openNodes(b.t, dir, bankNodes, []banyan.Option{banyan.WithLogger(log)}, b.placed...)
}

// run lets the tellers work during the events, and then waits for casts, reminders and pending transfers.
func (b *bank) run(seed uint64) {
	var work sync.WaitGroup
	for i, node := range bankNodes {
		teller := newBankTeller(b, node, rand.New(rand.NewPCG(seed, uint64(i+1))))
		b.tellers = append(b.tellers, teller)
		work.Go(teller.run)
	}
	b.runEvents(rand.New(rand.NewPCG(seed, 0)))
	b.closing.Store(true)
	work.Wait()
	if b.faults {
		b.restartAll()
		pass(bankSettle) // for failover and the backoff of reminders
	}
	pass(bankSettle)
}

func (b *bank) context(node string) context.Context {
	return b.shop.sim.Node(node).Context(b.t.Context())
}

func (b *bank) desk(n int) *place.Destination[*bankDesk] {
	return place.To[*bankDesk](b.rates, "desk", n)
}

func (b *bank) newID(operation string) string { return fmt.Sprint(operation, "-", b.ids.Add(1)) }

func (b *bank) logf(format string, args ...any) {
	b.t.Helper()
	b.t.Logf("%s: %s", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

// errorf fails the test. One defect tends to break many operations, so only the first errors are printed.
func (b *bank) errorf(format string, args ...any) {
	b.t.Helper()
	if b.errors.Add(1) <= 10 {
		b.logf("ERROR "+format, args...)
	}
	b.t.Fail()
}

func (b *bank) expect(id string, legs map[string]int, certain bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expected[id] = bankExpectation{legs, certain}
}

// atAudit adds a step to the audit.
func (b *bank) atAudit(check func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checks = append(b.checks, check)
}

// statement reads an account for the audit.
func (b *bank) statement(key string) bankBooks {
	books, err := banyan.Call(b.context(bankNodes[0]), b.accounts.Of(key), bankStatement{}, banyan.Timeout(time.Minute))
	if err != nil {
		b.t.Fatalf("read %s: %v", key, err)
	}
	return books
}

// audit reads every account once. A reminder that did not wake its entity is therefore missing.
func (b *bank) audit() {
	ctx, keys := b.context(bankNodes[0]), slices.Clone(bankSharedKeys)
	for _, teller := range b.tellers {
		keys = append(keys, teller.own...)
	}
	all := map[string]bankBooks{}
	for _, key := range keys {
		all[key] = b.statement(key)
	}
	var err error
	if all[bankTreasuryKey], err = banyan.Call(ctx, b.treasury, bankTreasuryStatement{}); err != nil {
		b.t.Fatalf("read the treasury: %v", err)
	}

	sum, booked := 0, map[string]map[string]int{}
	for key, books := range all {
		sum += books.Balance
		if err := books.check(); err != nil {
			b.errorf("%s: %v", key, err)
		}
		if len(books.Pending) > 0 {
			b.errorf("%s still has pending transfers: %v", key, books.Pending)
		}
		for _, e := range books.Journal {
			if booked[e.ID] == nil {
				booked[e.ID] = map[string]int{}
			}
			if _, twice := booked[e.ID][key]; twice {
				b.errorf("%s has booked %s twice", key, e.ID)
			}
			booked[e.ID][key] = e.Amount
		}
	}

	want, certain := len(all)*bankOpening, 0
	for _, id := range slices.Sorted(maps.Keys(b.expected)) {
		e, got := b.expected[id], booked[id]
		delete(booked, id)
		if e.certain {
			certain++
		} else if got == nil {
			continue
		}
		if !maps.Equal(got, e.legs) {
			b.errorf("%s is booked as %v, want %v (acknowledged: %v)", id, got, e.legs, e.certain)
		}
		for _, amount := range e.legs {
			want += amount
		}
	}
	for id, got := range booked {
		b.errorf("%s is booked as %v, but was never sent", id, got)
	}
	if sum != want {
		b.t.Errorf("the bank has %d, want %d", sum, want)
	}
	b.auditDesks(ctx)
	for _, check := range b.checks {
		check()
	}
	b.logf("%d operations, %d with a known outcome; %d errors", len(b.expected), certain, b.errors.Load())
	if certain < 100 {
		b.t.Errorf("only %d operations were acknowledged", certain)
	}
}

func (b *bank) auditDesks(ctx context.Context) {
	for n := range bankDesks {
		quotes, err := banyan.Call(ctx, b.desk(n), bankQuotes{})
		if err != nil {
			b.t.Fatalf("read desk %d: %v", n, err)
		}
		for id, desk := range b.quoted {
			if desk == n && (quotes[id] == 0 || !b.faults && quotes[id] != 1) {
				b.errorf("desk %d has stored the acknowledged quote %s %d times", n, id, quotes[id])
			}
		}
	}
}
