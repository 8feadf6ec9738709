// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// auctions has a process for each item. What was answered is saved; one that nobody asks for sleeps.
var auctions = place.Entities("auction", newAuction, place.Idle(time.Minute))

// Auction is one item for sale. Its exported fields are saved whenever a message has changed them.
type Auction struct {
	Ends   time.Time
	Closed bool
	Price  int
	Bidder string
	Bids   int

	item string `place:"-"`
}

func newAuction(_ context.Context, self *banyan.Self) (*Auction, error) {
	return &Auction{item: place.Key(self)}, nil
}

// What an auction may answer.
var (
	ErrUnknown = service.Error("auction_unknown", http.StatusUnprocessableEntity, "nobody sells this")
	ErrClosed  = service.Error("auction_closed", http.StatusUnprocessableEntity, "the auction is closed")
	ErrOpen    = service.Error("auction_open", http.StatusUnprocessableEntity, "the auction is open already")
	ErrTooLow  = service.Error("auction_too_low", http.StatusUnprocessableEntity, "bid more than the current price")
)

// Open begins an auction.
type Open struct{ For time.Duration }

// Call sets the closing time. The reminder comes then, though all nodes are restarted in between.
func (m Open) Call(a *Auction, self *banyan.Self) (State, error) {
	if !a.Ends.IsZero() {
		return a.state(), ErrOpen
	}
	a.Ends = time.Now().Add(m.For)
	return a.state(), place.Remind(self, "close", a.Ends, Close{})
}

// Bid offers more than the last one.
type Bid struct {
	Bidder string
	Amount int
}

// Call takes it, or says why not. The answer goes out when the bid is saved.
func (m Bid) Call(a *Auction, _ *banyan.Self) (State, error) {
	switch {
	case a.Ends.IsZero():
		return a.state(), ErrUnknown
	case a.Closed || time.Now().After(a.Ends):
		return a.state(), ErrClosed
	case m.Amount <= a.Price:
		return a.state(), ErrTooLow
	}
	a.Price, a.Bidder, a.Bids = m.Amount, m.Bidder, a.Bids+1
	return a.state(), nil
}

// Look asks how an auction stands.
type Look struct{}

// Idempotent: it may be asked twice, so it is sent again when a node is lost.
func (Look) Idempotent() bool { return true }

// ReadOnly promises that Call does not change the state.
func (Look) ReadOnly() bool { return true }

// Call looks.
func (Look) Call(a *Auction, _ *banyan.Self) (State, error) {
	if a.Ends.IsZero() {
		return a.state(), ErrUnknown
	}
	return a.state(), nil
}

// Close ends an auction.
type Close struct{}

// Cast does it.
func (Close) Cast(a *Auction, _ *banyan.Self) error {
	a.Closed = true
	return nil
}

// State is how an auction stands, for those who ask and those who watch.
type State struct {
	Item   string    `json:"item"`
	Ends   time.Time `json:"ends"`
	Closed bool      `json:"closed"`
	Price  int       `json:"price"`
	Bidder string    `json:"bidder"`
	Bids   int       `json:"bids"`
}

func (a *Auction) state() State { return State{a.item, a.Ends, a.Closed, a.Price, a.Bidder, a.Bids} }

func init() {
	banyan.RegisterCall[Open]("%auction_open")
	banyan.RegisterCall[Bid]("%auction_bid")
	banyan.RegisterCall[Look]("%auction_look")
	place.RegisterReminder[Close]("auction_close") // stored reminders have this name, so it stays
}
