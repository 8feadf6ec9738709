// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Bank is a program that uses every kind of stored row.
type Bank struct {
	Accounts *place.Kind[*Account]

	byCity     *place.KeyIndex[string]
	ledger     *place.Single[*ledger]
	statements *place.Job[statement]
	audits     audits
	mailed     sync.Map // by account: the balance in its last statement
}

// Account is an entity.
type Account struct {
	Balance int64
	Owner   struct{ Name, City string }
	Opened  time.Time
	From    netip.Addr
	Notes   place.Map[string, []int64]
}

type ledger struct{ Transfers int }

type statement struct {
	Account string
	Balance int64
}

// century keeps the receipts in stored samples valid.
const century = 100 * 365 * 24 * time.Hour

func newBank() *Bank {
	b := &Bank{byCity: place.Index("city", func(a *Account) (string, bool) { return a.Owner.City, a.Owner.City != "" })}
	b.Accounts = place.Entities("account", func(context.Context, *banyan.Self) (*Account, error) { return &Account{}, nil },
		place.Transactional(), place.Shards(8), place.KeepReceipts(century), b.byCity)
	b.ledger = place.Singleton("ledger", func(context.Context, *banyan.Self) (*ledger, error) { return &ledger{}, nil }, place.Transactional())
	b.statements = place.Jobs("statement", func(_ context.Context, s statement) error {
		b.mailed.Store(s.Account, s.Balance)
		return nil
	})
	b.audits.declare()
	return b
}

func (b *Bank) parts() []any {
	self := func(context.Context, *service.Service) (*Bank, error) { return b, nil }
	return []any{b.Accounts, b.ledger, b.statements, b.audits.job, service.Provide(self)}
}

// Deposit adds to the balance, and returns it.
type Deposit struct{ Cents int64 }

// Call implements banyan.Query.
func (m Deposit) Call(a *Account, _ *banyan.Self) (int64, error) {
	a.Balance += m.Cents
	return a.Balance, nil
}

// Describe sets the owner, and notes something under the owner's name.
type Describe struct{ Name, City string }

// Call implements banyan.Query.
func (m Describe) Call(a *Account, _ *banyan.Self) (bool, error) {
	a.Owner.Name, a.Owner.City, a.Opened = m.Name, m.City, time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
	a.From = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	a.Notes.Set(m.Name, []int64{1, 2})
	return true, nil
}

var errFunds = errors.New("insufficient funds")

type transfer struct {
	To    string
	Cents int64
}

func (m transfer) Call(a *Account, self *banyan.Self) (int64, error) {
	a.Balance -= m.Cents
	if a.Balance < 0 {
		return 0, errFunds
	}
	b := service.Use[*Bank](self)
	return a.Balance, errors.Join(place.Post(self, b.Accounts.Of(m.To), credit{m.Cents}), place.Post(self, b.ledger, record{}))
}

type credit struct{ Cents int64 }

func (m credit) Cast(a *Account, _ *banyan.Self) error {
	a.Balance += m.Cents
	return nil
}

type record struct{}

func (record) Cast(l *ledger, _ *banyan.Self) error {
	l.Transfers++
	return nil
}

type transfers struct{}

func (transfers) Call(l *ledger, _ *banyan.Self) (int, error) { return l.Transfers, nil }

// schedule sets a reminder for a statement.
type schedule struct{ After time.Duration }

func (m schedule) Call(_ *Account, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "statement", time.Now().Add(m.After), mail{})
}

type mail struct{}

func (mail) Cast(a *Account, self *banyan.Self) error {
	return service.Use[*Bank](self).statements.Add(self, statement{place.Key(self), a.Balance})
}

func init() {
	banyan.RegisterCall[Deposit]("%bank_deposit")
	banyan.RegisterCall[Describe]("%bank_describe")
	banyan.RegisterCall[transfer]("%bank_transfer")
	banyan.RegisterCall[transfers]("%bank_transfers")
	banyan.RegisterCall[schedule]("%bank_schedule")
	banyan.RegisterCast[credit]("%bank_credit")
	banyan.RegisterCast[record]("%bank_record")
	place.RegisterReminder[mail]("%bank_mail")
	banyan.RegisterError("bank_funds", errFunds)
}
