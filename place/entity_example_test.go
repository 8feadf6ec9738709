// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
)

// Wallet is the state of an entity. Its exported fields are saved.
type Wallet struct{ Balance int }

// Adjust changes the balance and returns it.
type Adjust struct{ By int }

func (m Adjust) Call(w *Wallet, _ *banyan.Self) (int, error) {
	w.Balance += m.By
	if w.Balance < 0 {
		return 0, errors.New("insufficient funds") // rolls the change back
	}
	return w.Balance, nil
}

// ScheduleBonus sets a reminder.
type ScheduleBonus struct{ After time.Duration }

func (m ScheduleBonus) Call(_ *Wallet, self *banyan.Self) (struct{}, error) {
	return struct{}{}, place.Remind(self, "bonus", time.Now().Add(m.After), Bonus{Amount: 5})
}

// Bonus is the message of the reminder.
type Bonus struct{ Amount int }

func (m Bonus) Cast(w *Wallet, _ *banyan.Self) error {
	w.Balance += m.Amount
	return nil
}

var wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*Wallet, error) {
	return &Wallet{}, nil
})

func init() {
	banyan.RegisterCall[Adjust]("%wallet_adjust")
	banyan.RegisterCall[ScheduleBonus]("%wallet_schedule_bonus")
	place.RegisterReminder[Bonus]("%wallet_bonus")
}

// startWallets starts a single node with an in-memory database. In a program, service.Main does this.
func startWallets(more ...place.Placed) (ctx context.Context, stop func()) {
	const name = "wallets@127.0.0.1"
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{
		Cookie: "secret", Names: &dist.EPMD{Port: 14371},
	})))
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(node.Context(context.Background()), 2*time.Minute)
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret"})
	if err != nil {
		log.Fatal(err)
	}
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		log.Fatal(err)
	}
	p, err := place.Start(ctx, c, d, append(more, wallets)...)
	if err != nil {
		log.Fatal(err)
	}
	return ctx, func() {
		p.Close()
		d.Close()
		node.Stop(ctx)
		cancel()
	}
}

// Each key has its own state. A handler that returns an error changes nothing.
func ExampleEntities() {
	ctx, stop := startWallets()
	defer stop()

	fmt.Println(banyan.Call(ctx, wallets.Of("ann"), Adjust{By: 10}))
	fmt.Println(banyan.Call(ctx, wallets.Of("bob"), Adjust{By: 3}))
	fmt.Println(banyan.Call(ctx, wallets.Of("ann"), Adjust{By: -25}))

	w, found, err := wallets.Peek(ctx, "ann") // reads the committed state
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(w.Balance, found)
	// Output:
	// 10 <nil>
	// 3 <nil>
	// 0 insufficient funds
	// 10 true
}

// A call that repeats an idempotency key returns the first reply, and does not run the handler again.
func ExampleOnce() {
	ctx, stop := startWallets()
	defer stop()

	for _, key := range []string{"payment-1", "payment-1", "payment-2"} {
		fmt.Println(banyan.Call(ctx, wallets.Of("ann"), Adjust{By: 10}, place.Once(key)))
	}
	// Output:
	// 10 <nil>
	// 10 <nil>
	// 20 <nil>
}

// The handler of ScheduleBonus calls Remind. Watch shows the state after the reminder has fired.
func ExampleRemind() {
	ctx, stop := startWallets()
	defer stop()

	if _, err := banyan.Call(ctx, wallets.Of("ann"), ScheduleBonus{After: 10 * time.Millisecond}); err != nil {
		log.Fatal(err)
	}
	for w, err := range wallets.Watch(ctx, "ann") {
		if err != nil {
			log.Fatal(err)
		}
		if w.Balance > 0 {
			fmt.Println(w.Balance)
			break
		}
	}
	// Output: 5
}
