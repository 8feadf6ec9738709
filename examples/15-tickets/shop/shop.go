// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var (
	events  = place.Entities("event", newEvent, place.Shards(64), place.Idle(5*time.Minute))
	wallets = place.Entities("wallet", newWallet, place.Shards(64), place.Idle(5*time.Minute))
)

// Event sells numbered seats at one price. A seat is free, held or sold. Its JSON is what clients see.
type Event struct {
	Seats     int                    `json:"-"` // 0 until the event is created
	Price     int64                  `json:"-"`
	LastOrder int64                  `json:"-"`
	Held      place.Map[int, int64]  `json:"-"`       // order ID by seat
	Sold      place.Map[int, string] `json:"sold"`    // wallet by seat
	Pending   int                    `json:"pending"` // unsettled orders, including those whose hold has expired
}

// Wallet is a balance that is never negative.
type Wallet struct {
	Cents int64 `json:"cents"`
	Open  bool  `json:"-"` // false before the first deposit, and after erasure
}

func newEvent(context.Context, *banyan.Self) (*Event, error)   { return &Event{}, nil }
func newWallet(context.Context, *banyan.Self) (*Wallet, error) { return &Wallet{}, nil }

// Order is an accepted purchase. The orders of an event are numbered from 1.
type Order struct {
	ID     int64  `json:"order"`
	Event  string `json:"event"`
	Seat   int    `json:"seat"`
	Wallet string `json:"wallet"`
	Cents  int64  `json:"cents"`
}

// The messages. The posts of a purchase carry the whole order, so neither side has to look it up.
type (
	Create struct { // puts an event on sale
		Seats int   `json:"seats"`
		Price int64 `json:"price"`
	}
	Buy struct { // starts a purchase
		Seat   int
		Wallet string
	}
	Deposit struct{ Cents int64 } // adds to a balance
	Erase   struct{}              // deletes a wallet

	Charge Order // to the wallet
	Refund Order // to the wallet
	Paid   Order // to the event
	Unpaid Order // to the event
	Expire Order // from the event to itself
)

const (
	maxSeats   = 1_000_000
	maxCents   = 1_000_000_000_000 // of a price or a deposit
	maxBalance = 1000 * maxCents   // exact in a float64, and far enough below an overflow for refunds
)

// The errors of the shop. Like the names of messages, theirs are stored in replies and posts, and must not change.
var (
	ErrSeats      = service.Error("tickets_seats", 400, "invalid seats: use an integer from 1 to 10^6")
	ErrSeat       = service.Error("tickets_seat", 400, "invalid seat: use an integer from 0")
	ErrPrice      = service.Error("tickets_price", 400, "invalid price: use an integer from 0 to 10^12")
	ErrCents      = service.Error("tickets_cents", 400, "invalid cents: use an integer from 1 to 10^12")
	ErrNoEvent    = service.Error("tickets_not_found", 404, "the event does not exist")
	ErrNoWallet   = service.Error("tickets_no_wallet", 404, "the wallet does not exist")
	ErrNoSeat     = service.Error("tickets_no_seat", 404, "the seat does not exist")
	ErrExists     = service.Error("tickets_exists", 409, "the event exists with other values")
	ErrTaken      = service.Error("tickets_taken", 422, "the seat is taken")
	ErrWalletFull = service.Error("tickets_wallet_full", 422, "the balance would exceed its limit")
)

func init() {
	banyan.RegisterCall[Create]("%event_create")
	banyan.RegisterCall[Buy]("%event_buy")
	banyan.RegisterCast[Paid]("%event_paid")
	banyan.RegisterCast[Unpaid]("%event_unpaid")
	banyan.RegisterCast[Expire]("%event_expire")
	banyan.RegisterCall[Deposit]("%wallet_deposit")
	banyan.RegisterCall[Erase]("%wallet_erase")
	banyan.RegisterCast[Charge]("%wallet_charge")
	banyan.RegisterCast[Refund]("%wallet_refund")
}

// Call accepts a repeat with the same values, which changes nothing.
func (m Create) Call(e *Event, _ *banyan.Self) (Create, error) {
	if e.Seats != 0 && m != (Create{e.Seats, e.Price}) {
		return Create{}, ErrExists
	}
	e.Seats, e.Price = m.Seats, m.Price
	return m, nil
}

// checkSeat returns an error unless a seat can be bought.
func (e *Event) checkSeat(seat int) error {
	_, held := e.Held.Get(seat)
	_, sold := e.Sold.Get(seat)
	switch {
	case e.Seats == 0:
		return ErrNoEvent
	case seat < 0 || seat >= e.Seats:
		return ErrNoSeat
	case held || sold:
		return ErrTaken
	}
	return nil
}

// Call returns the new balance.
func (m Deposit) Call(w *Wallet, _ *banyan.Self) (Wallet, error) {
	if m.Cents > maxBalance-w.Cents {
		return Wallet{}, ErrWalletFull
	}
	w.Cents += m.Cents
	w.Open = true
	return *w, nil
}

// Call returns the last balance. Its payout commits together with the deletion.
func (Erase) Call(w *Wallet, self *banyan.Self) (Wallet, error) {
	last := *w
	*w = Wallet{}
	return last, errors.Join(w.refund(self, last.Cents), place.Delete(self))
}

// refund pays out instead if the wallet has been erased, because any change would store it again.
func (w *Wallet) refund(self *banyan.Self, cents int64) error {
	if !w.Open && cents > 0 {
		return payouts.Add(self, Order{Wallet: place.Key(self), Cents: cents})
	}
	w.Cents += cents
	return nil
}
