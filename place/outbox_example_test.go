// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Deposit is the message of a post.
type Deposit struct{ Amount int }

func (m Deposit) Cast(w *Wallet, _ *banyan.Self) error {
	w.Balance += m.Amount
	return nil
}

func init() { banyan.RegisterCast[Deposit]("%wallet_deposit") }

// Outside a handler, Post returns when the post is durable. In a handler, pass self, and it commits with the turn.
func ExamplePost() {
	ctx, stop := startWallets()
	defer stop()

	if err := place.Post(ctx, wallets.Of("bob"), Deposit{Amount: 30}); err != nil {
		log.Fatal(err)
	}
	for w, err := range wallets.Watch(ctx, "bob") {
		if err != nil {
			log.Fatal(err)
		}
		if w != nil { // nil until the post has taken effect
			fmt.Println(w.Balance)
			break
		}
	}
	// Output: 30
}

// A job that fails is retried. In a handler, use Add instead of Enqueue, so that the job commits with the turn.
func ExampleJobs() {
	sent := make(chan string)
	mails := place.Jobs("welcome", func(ctx context.Context, to string) error {
		if place.Attempt(ctx) == 1 {
			return fmt.Errorf("mail to %s: the server is busy", to)
		}
		select {
		case sent <- to:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	ctx, stop := startWallets(mails)
	defer stop()

	if err := mails.Enqueue(ctx, "ann@example.com"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-sent)
	// Output: ann@example.com
}

// The job is added once in the cluster at each time of its schedule. A nightly one would have "0 2 * * *".
func ExampleCron() {
	reports := make(chan string)
	report := place.Cron("report", "@every 1s", func(ctx context.Context, _ time.Time) error {
		n, err := wallets.Count(ctx)
		if err != nil {
			return err // the job is retried
		}
		select {
		case reports <- fmt.Sprint(n, " wallets"):
		default: // the example takes only one report
		}
		return nil
	})
	_, stop := startWallets(report) // in a program: service.Main("shop", wallets, report)
	defer stop()

	fmt.Println(<-reports)
	// Output: 0 wallets
}
