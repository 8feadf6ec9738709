// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

var wallets = place.Entities("wallet", NewWallet, place.Idle(2*time.Minute))

type Wallet struct{ Cents int64 } // exported fields are saved

func NewWallet(ctx context.Context, self *banyan.Self) (*Wallet, error) { return &Wallet{}, nil } // place.Key(self) is the key

type Charge struct{ Cents int64 }

func (m Charge) Call(w *Wallet, self *banyan.Self) (int64, error) {
	w.Cents -= m.Cents
	if w.Cents < 0 {
		return 0, ErrLimit // rolls back the turn
	}
	return w.Cents, nil
}

var ErrLimit = errors.New("insufficient funds")

func CallEntity(ctx context.Context) (int64, error) {
	left, err := banyan.Call(ctx, wallets.Of("ann"), Charge{250})
	return left, err
}

type Balance struct{}

func (Balance) ReadOnly() bool { return true }

type Cart struct{ Items []string }

type (
	Open   struct{}
	Expire struct{}
	Poll   struct{}
	Bill   struct{}
)

func (Expire) Cast(_ *Cart, self *banyan.Self) error { return place.Delete(self) }

func init() { place.RegisterReminder[Expire]("%cart_expire") } // Expire has a Cast method

func (Open) Cast(_ *Cart, self *banyan.Self) error {
	return errors.Join(
		place.Remind(self, "expire", time.Now().Add(24*time.Hour), Expire{}),
		place.RemindEvery(self, "poll", time.Minute, Poll{}),
		place.RemindCron(self, "bill", "CRON_TZ=Europe/Berlin 0 9 1 * *", Bill{}), // UTC without CRON_TZ
		place.Remind(self, "trial", time.Time{}, nil),                             // cancels any reminder of this name
	)
}
