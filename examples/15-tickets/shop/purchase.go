// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Each step of a purchase is a post, which commits with the turn that sends it and takes effect exactly once, so no
// handler checks for duplicates. Only the last step decrements Pending. ../README.md lists the three paths.

// Call holds the seat and asks the wallet to pay.
func (m Buy) Call(e *Event, self *banyan.Self) (Order, error) {
	if err := e.checkSeat(m.Seat); err != nil {
		return Order{}, err
	}
	e.LastOrder++
	e.Pending++
	e.Held.Set(m.Seat, e.LastOrder)
	o := Order{ID: e.LastOrder, Event: place.Key(self), Seat: m.Seat, Wallet: m.Wallet, Cents: e.Price}
	later := place.After(time.Duration(service.Use[HoldTime](self)))
	return o, errors.Join(
		place.Post(self, wallets.Of(o.Wallet), Charge(o)),
		place.Post(self, events.Of(o.Event), Expire(o), later))
}

// Cast debits the wallet. A refusal is a post, not an error: an error would have the charge retried.
func (m Charge) Cast(w *Wallet, self *banyan.Self) error {
	if w.Cents < m.Cents {
		return place.Post(self, events.Of(m.Event), Unpaid(m))
	}
	w.Cents -= m.Cents
	return place.Post(self, events.Of(m.Event), Paid(m))
}

// Cast sells the seat, or returns the money if the hold has expired.
func (m Paid) Cast(e *Event, self *banyan.Self) error {
	if !e.release(Order(m)) {
		return place.Post(self, wallets.Of(m.Wallet), Refund(m))
	}
	e.Sold.Set(m.Seat, m.Wallet)
	e.Pending--
	return receipts.Add(self, Order(m))
}

// Cast returns a payment that came too late.
func (m Refund) Cast(w *Wallet, self *banyan.Self) error {
	return errors.Join(w.refund(self, m.Cents), place.Post(self, events.Of(m.Event), Unpaid(m)))
}

// Cast settles an order for which the wallet has paid nothing.
func (m Unpaid) Cast(e *Event, _ *banyan.Self) error {
	e.release(Order(m))
	e.Pending--
	return nil
}

// Cast frees the seat. The order stays pending, because its payment may be on the way.
func (m Expire) Cast(e *Event, self *banyan.Self) error {
	if e.release(Order(m)) {
		self.Node().Logger().Info("hold expired", "event", m.Event, "order", m.ID)
	}
	return nil
}

// release removes the hold of an order, and reports whether it had one. A later order may hold the seat by now.
func (e *Event) release(o Order) bool {
	id, _ := e.Held.Get(o.Seat)
	if id == o.ID {
		e.Held.Delete(o.Seat)
	}
	return id == o.ID
}
