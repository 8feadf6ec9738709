// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/service"
)

// watchedWallets is the number of wallets that each node watches.
const watchedWallets = 6

var (
	bySize  = place.Index("size", func(l *Ledger) (int, bool) { return len(l.Entries), len(l.Entries) > 0 })
	wallets = place.Entities("wallet", newLedger, place.Transactional(), place.Shards(12), place.Idle(time.Second), bySize)
	// Vaults are the callees of nested calls. They make no calls, so there are no cycles.
	vaults = place.Entities("vault", newVault, place.Transactional(), place.Shards(12), place.Idle(time.Second))
	mint   = place.Singleton("mint", newLedger, place.Transactional())
	clocks = place.Entities("clock", newClock, place.Transactional(), place.Shards(3))

	// The job replies by a keyed call. A rerun must have the same JobID.
	receipts = place.Jobs("receipt", func(ctx context.Context, r Receipt) error {
		_, err := banyan.Call(ctx, wallets.Of(r.Wallet), Write{r.ID}, place.Once(place.JobID(ctx)))
		return err
	})

	news    = pubsub.NewTopics[News]("news")
	present = pubsub.NewPresence[string]("present")

	errDeclined = service.Error("declined", http.StatusPaymentRequired, "declined")
)

func init() {
	banyan.RegisterCall[Transfer]("%transfer")
	banyan.RegisterCall[Deposit]("%deposit")
	banyan.RegisterCast[Credit]("%credit")
	place.RegisterReminder[Tick]("%tick")
	parts = append(parts, wallets, vaults, mint, clocks, receipts, service.Start(observe))

	ledgers["wallet"] = func(key string) banyan.Via[*Ledger] { return wallets.Of(key) }
	ledgers["mint"] = func(string) banyan.Via[*Ledger] { return mint }
	ledgers["clock"] = func(key string) banyan.Via[*Ledger] { return clocks.Of(key) }
	readers["wallet"] = peekLedger(wallets)
	readers["vault"] = peekVault

	handlers["POST /transfer/{key}/{id}"] = transfer
	handlers["POST /post/{key}/{id}"] = func(ctx context.Context, r *http.Request) (any, error) {
		return true, place.Post(ctx, wallets.Of(r.PathValue("key")), Credit{r.PathValue("id")})
	}
	handlers["POST /publish/{id}"] = func(ctx context.Context, r *http.Request) (any, error) {
		return true, news.Publish(ctx, "all", newNews(r.PathValue("id")))
	}
	handlers["POST /sizes"] = sizes
	handlers["POST /present"] = listPresent
	handlers["POST /holders"] = listHolders
}

// Vault counts how often it has received each ID.
type Vault struct{ Counts place.Map[string, int] }

func newVault(context.Context, *banyan.Self) (*Vault, error) { return &Vault{}, nil }

type Deposit struct{ ID string }

func (m Deposit) Call(v *Vault, _ *banyan.Self) (bool, error) {
	n, _ := v.Counts.Get(m.ID)
	v.Counts.Set(m.ID, n+1)
	return true, nil
}

// Credit is a post.
type Credit struct{ ID string }

func (m Credit) Cast(l *Ledger, _ *banyan.Self) error {
	l.add(m.ID)
	return nil
}

// Receipt is a job.
type Receipt struct{ Wallet, ID string }

// Transfer is a turn with every kind of effect. It returns the length of the ledger.
type Transfer struct {
	ID          string
	Vault, Peer string
	After       time.Duration
	// Until then the turn fails with a temporary error after its nested call. The node that reruns it may have the
	// other build, and must not make the call again.
	FailUntil time.Time
	FailOn    string // the turn also fails in that way on this build
	Decline   bool   // rolls the turn back
}

func (m Transfer) Call(l *Ledger, self *banyan.Self) (int, error) {
	if !m.Decline { // a rollback does not undo a call
		if _, err := banyan.Call(self, vaults.Of(m.Vault), Deposit{m.ID + ".nested"}); err != nil {
			return 0, err
		}
	}
	if time.Now().Before(m.FailUntil) || m.FailOn == build {
		return 0, context.DeadlineExceeded
	}
	l.add(m.ID)
	err := errors.Join(
		place.Post(self, wallets.Of(m.Peer), Credit{m.ID + ".post"}),
		castCredit(self, m.Peer, Credit{m.ID + ".cast"}),
		place.Post(self, accounts.Of("account-"+m.Vault), Credit{m.ID + ".delayed"}, place.After(m.After)),
		place.Remind(self, m.ID, time.Now().Add(m.After), Fire{m.ID + ".reminder"}),
		receipts.Add(self, Receipt{place.Key(self), m.ID + ".job"}),
		receipts.Add(self, Receipt{place.Key(self), m.ID + ".delayedjob"}, place.After(m.After)),
		news.Publish(self, "all", newNews(m.ID)))
	if err == nil && m.Decline {
		err = errDeclined
	}
	return len(l.Entries), err
}

func transfer(ctx context.Context, r *http.Request) (any, error) {
	after, afterErr := time.ParseDuration(r.FormValue("after"))
	until, untilErr := strconv.ParseInt(r.FormValue("until"), 10, 64)
	if err := errors.Join(afterErr, untilErr); err != nil {
		return nil, err
	}
	m := Transfer{
		ID:        r.PathValue("id"),
		Vault:     r.FormValue("vault"),
		Peer:      r.FormValue("peer"),
		After:     after,
		FailUntil: time.UnixMilli(until),
		FailOn:    r.FormValue("failon"),
		Decline:   r.FormValue("decline") != "",
	}
	length, err := banyan.Call(ctx, ledgerOf(r), m, place.Once(m.ID))
	if errors.Is(err, errDeclined) {
		return 0, nil
	}
	return length, err
}

func newClock(ctx context.Context, self *banyan.Self) (*Ledger, error) {
	if err := place.RemindCron(self, "tick", "@every 1s", Tick{}); err != nil {
		return nil, err
	}
	return newLedger(ctx, self)
}

type Tick struct{}

func (Tick) Cast(l *Ledger, _ *banyan.Self) error {
	l.add("tick")
	return nil
}

// peekLedger reads without waking the entity, which would hide a reminder that cannot wake it.
func peekLedger(kind *place.Kind[*Ledger]) reader {
	return func(ctx context.Context, key string) ([]string, error) {
		l, found, err := kind.Peek(ctx, key)
		if err != nil || !found {
			return nil, err
		}
		return Read{}.Call(l, nil)
	}
}

func peekVault(ctx context.Context, key string) (ids []string, err error) {
	v, found, err := vaults.Peek(ctx, key)
	if err != nil || !found {
		return nil, err
	}
	for id, n := range v.Counts.All() {
		ids = append(ids, slices.Repeat([]string{id}, n)...)
	}
	return ids, nil
}

// sizes returns the rows of the index as "KEY VALUE".
func sizes(ctx context.Context, _ *http.Request) (any, error) {
	var rows []string
	for hit, err := range bySize.From(ctx, 0) {
		if err != nil {
			return nil, err
		}
		rows = append(rows, fmt.Sprint(hit.Key, " ", hit.Value))
	}
	return rows, nil
}

// listHolders returns the nodes that hold wallets.
func listHolders(ctx context.Context, _ *http.Request) (any, error) {
	var nodes []banyan.Atom
	for i := range 100 {
		node, err := wallets.Where(ctx, fmt.Sprint("wallet-", i))
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

func listPresent(ctx context.Context, _ *http.Request) (any, error) {
	members, err := present.List(ctx, "all")
	var names []string
	for _, m := range members {
		names = append(names, m.Meta)
	}
	slices.Sort(names)
	return names, err
}

// News has a time zone, so that nodes send it with hints.
type News struct {
	ID string
	At time.Time
}

var newsTime = time.Date(2020, 1, 2, 3, 4, 5, 0, time.FixedZone("", 3600))

func newNews(id string) News { return News{id, newsTime} }

// observe subscribes and watches until the program exits.
func observe(_ context.Context, s *service.Service) error {
	ctx := s.Node.Context(context.Background())
	name := string(s.Node.Name())
	if _, err := present.Join(ctx, "all", name, name); err != nil {
		return err
	}
	sub, err := news.Subscribe(ctx, "all")
	if err != nil {
		return err
	}
	go receive(ctx, sub, name)
	for i := range watchedWallets {
		go watch(ctx, name, fmt.Sprint("wallet-", i))
	}
	return nil
}

func receive(ctx context.Context, sub *pubsub.Subscription[News], node string) {
	for m, err := range sub.All() {
		if errors.Is(err, pubsub.ErrLagged) { // a publishing node was killed or cut off
			sub, err = news.Subscribe(ctx, "all")
			if err == nil {
				go receive(ctx, sub, node)
				return
			}
		}
		if err != nil {
			fmt.Println("subscription closed:", err)
			return
		}
		if !m.At.Equal(newsTime) {
			fmt.Println("violation", node, "has received", m)
		}
		fmt.Println("event received", node, m.ID)
	}
}

// watch prints the entries of a wallet. Each version must extend the one before it.
func watch(ctx context.Context, node, key string) {
	var known []string
	for range time.Tick(100 * time.Millisecond) { // Watch fails if the database is unavailable for long
		for l, err := range wallets.Watch(ctx, key) {
			if err != nil {
				break
			}
			var ids []string
			if l != nil {
				ids, err = Read{}.Call(l, nil)
			}
			if err != nil || len(ids) < len(known) || !slices.Equal(ids[:len(known)], known) {
				fmt.Println("violation", node, "has watched", key, "change from", known, "to", ids, err)
				return
			}
			for _, id := range ids[len(known):] {
				fmt.Println("event watched", node, id)
			}
			known = ids
		}
	}
}
