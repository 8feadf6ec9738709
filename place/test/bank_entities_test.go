// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has the processes of the bank: see bank_test.go.

func init() {
	banyan.RegisterCall[bankDeposit]("bank deposit")
	banyan.RegisterCall[bankTransfer]("bank transfer")
	banyan.RegisterCall[bankGift]("bank gift")
	banyan.RegisterCall[bankSchedule]("bank schedule")
	banyan.RegisterCall[bankBotch]("bank botch")
	banyan.RegisterCall[bankSend]("bank send")
	banyan.RegisterCall[bankReceive]("bank receive")
	banyan.RegisterCall[bankLookup]("bank lookup")
	banyan.RegisterCall[bankStatement]("bank statement")
	banyan.RegisterCall[bankCollect]("bank collect")
	banyan.RegisterCall[bankTreasuryStatement]("bank treasury statement")
	banyan.RegisterCall[bankQuote]("bank quote")
	banyan.RegisterCall[bankQuotes]("bank quotes")
	banyan.RegisterType[bankEntry]("#{}")
	banyan.RegisterType[bankTotal]("#{}")
	banyan.RegisterType[bankOwed]("#{}")
	banyan.RegisterType[bankBooks]("#{}")
	banyan.RegisterError("bank_declined", errBankDeclined)
	place.RegisterReminder[bankCredit]("bank credit")
	place.RegisterReminder[bankRetry]("bank retry")
}

var errBankDeclined = errors.New("declined")

// bankCallTime is the timeout of calls that must not fail. A graceful event delays them for far less.
const bankCallTime = 30 * time.Second

// bankBooks records each amount three times, so that half of a turn shows.
type bankBooks struct {
	Balance int
	Journal []bankEntry
	Totals  map[string]bankTotal // by the kind of operation
	Pending map[string]bankOwed  // by ID: debited here, and perhaps not yet credited there
}

type bankEntry struct {
	ID     string
	Amount int
}

type bankTotal struct {
	Count, Sum int
	Last       *bankEntry
}

type bankOwed struct {
	To     string
	Amount int
}

func newBankBooks() bankBooks {
	return bankBooks{Balance: bankOpening}
}

// bankPut sets an element of a map that the constructor leaves nil.
func bankPut[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

func (k *bankBooks) book(id string, amount int) {
	kind, _, _ := strings.Cut(id, "-")
	total := k.Totals[kind]
	k.Balance += amount
	k.Journal = append(k.Journal, bankEntry{id, amount})
	bankPut(&k.Totals, kind, bankTotal{total.Count + 1, total.Sum + amount, &bankEntry{id, amount}})
}

func (k *bankBooks) has(id string) bool {
	return slices.ContainsFunc(k.Journal, func(e bankEntry) bool { return e.ID == id })
}

// check replays the journal.
func (k *bankBooks) check() error {
	want := newBankBooks()
	for _, e := range k.Journal {
		want.book(e.ID, e.Amount)
	}
	if k.Balance != want.Balance {
		return fmt.Errorf("the balance is %d, but the journal adds up to %d", k.Balance, want.Balance)
	}
	if !maps.EqualFunc(k.Totals, want.Totals, func(a, b bankTotal) bool {
		return a.Count == b.Count && a.Sum == b.Sum && a.Last != nil && *a.Last == *b.Last
	}) {
		return fmt.Errorf("the totals are %v, but the journal gives %v", k.Totals, want.Totals)
	}
	return nil
}

// bankAccount is the entity.
type bankAccount struct {
	Books bankBooks
	bank  *bank
}

func (b *bank) newAccount(context.Context, *banyan.Self) (*bankAccount, error) {
	return &bankAccount{Books: newBankBooks(), bank: b}, nil
}

// bankTemporary begins the keys of accounts that are deleted. They are not part of the sum.
const bankTemporary = "temporary/"

// Terminate pays a fee to the treasury. With Saved its changes are not stored, so it only makes the call.
func (a *bankAccount) Terminate(self *banyan.Self, reason error) {
	b, key := a.bank, place.Key(self)
	if err := a.Books.check(); err != nil && b.transactional {
		b.errorf("%s: Terminate(%v) sees half of a turn: %v", key, reason, err)
	}
	if banyan.Abnormal(reason) || b.closing.Load() || strings.HasPrefix(key, bankTemporary) {
		return
	}
	id, fee, legs := b.newID("fee"), 0, map[string]int{bankTreasuryKey: 0}
	if b.transactional {
		fee, legs = 1, map[string]int{key: -1, bankTreasuryKey: 1}
	}
	b.expect(id, legs, !b.faults)
	if b.faults && b.transactional {
		_ = a.owe(self, id, bankOwed{bankTreasuryKey, fee}) // it fails if nothing more is saved
		return
	}
	_, err := banyan.Call(self, b.treasury, bankCollect{id, fee}, banyan.Timeout(3*time.Second))
	if err != nil && !b.faults {
		b.errorf("%s: the call of Terminate(%v) failed: %v", key, reason, err)
	}
	if err == nil && b.transactional {
		a.Books.book(id, -fee)
	}
}

// bankReply is how a handler replies.
type bankReply int

const (
	bankReplyAtOnce        bankReply = iota
	bankReplyFromGoroutine           // books now; a goroutine replies, perhaps before the commit
	bankReplyFromLaterTurn           // a timer of the process books and replies
	bankReplies
)

// bankDeposit books an amount. It is not idempotent: a second delivery shows in the journal.
type bankDeposit struct {
	ID     string
	Amount int
	Reply  bankReply
}

func (m bankDeposit) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	switch m.Reply {
	case bankReplyFromLaterTurn:
		banyan.CastAfter[*bankAccount](self, 15*time.Millisecond, bankFinish{m, banyan.Defer[bool](self)})
		return false, nil
	case bankReplyFromGoroutine:
		later := banyan.Defer[bool](self)
		a.Books.book(m.ID, m.Amount)
		go func() { _ = later.Reply(true) }() // the caller may have given up
	default:
		a.Books.book(m.ID, m.Amount)
	}
	return true, nil
}

// bankFinish completes a deferred deposit.
type bankFinish struct {
	deposit bankDeposit
	later   banyan.Later[bool]
}

// Immutable lets the ticket pass without a copy.
func (bankFinish) Immutable() {}

func (m bankFinish) Cast(a *bankAccount, _ *banyan.Self) error {
	a.Books.book(m.deposit.ID, m.deposit.Amount)
	_ = m.later.Reply(true) // the caller may have given up
	return nil
}

// bankCredit is a deposit by a cast or a reminder.
type bankCredit struct {
	ID     string
	Amount int
}

func (m bankCredit) Cast(a *bankAccount, _ *banyan.Self) error {
	a.Books.book(m.ID, m.Amount)
	return nil
}

// bankTransfer is a plain transfer: call the next account, then change this one. It conserves money only if no call is
// interrupted. Each account of Route but the last keeps 1.
type bankTransfer struct {
	ID      string
	In, Out int // what this account gets, and what it passes on
	Route   []string
	Desk    int
	Reply   bankReply // of the last account
}

func (m bankTransfer) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	err := a.quote(self, m.Desk, m.ID+"@"+place.Key(self), bankCallTime)
	if err != nil {
		return false, err
	}
	next, timeout := a.bank.accounts.Of(m.Route[0]), banyan.Timeout(bankCallTime)
	if len(m.Route) == 1 {
		_, err = banyan.Call(self, next, bankDeposit{m.ID, m.Out, m.Reply}, timeout)
	} else {
		_, err = banyan.Call(self, next, bankTransfer{m.ID, m.Out, m.Out - 1, m.Route[1:], m.Desk, m.Reply}, timeout)
	}
	if err != nil {
		return false, err
	}
	a.Books.book(m.ID, m.In-m.Out)
	return true, nil
}

// quote calls a rate desk, which keeps the turn open for a while.
func (a *bankAccount) quote(self *banyan.Self, desk int, id string, timeout time.Duration) error {
	b := a.bank
	if _, err := banyan.Call(self, b.desk(desk), bankQuote{id}, banyan.Timeout(timeout)); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.quoted[id] = desk
	return nil
}

// bankGift is a transfer by a cast. It conserves money only if no cast is lost.
type bankGift struct {
	ID   string
	Owed bankOwed
}

func (m bankGift) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	if err := banyan.Cast(self, a.bank.accounts.Of(m.Owed.To), bankCredit{m.ID, m.Owed.Amount}); err != nil {
		return false, err
	}
	a.Books.book(m.ID, -m.Owed.Amount)
	return true, nil
}

// bankSchedule sets a reminder for a deposit.
type bankSchedule struct {
	Credit bankCredit
	After  time.Duration
}

func (m bankSchedule) Call(_ *bankAccount, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, m.Credit.ID, time.Now().Add(m.After), m.Credit)
}

// bankBotch panics or returns an error halfway. Only Saved with an error keeps anything: the first booking.
type bankBotch struct {
	ID, To string
	Panic  bool
}

func (m bankBotch) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	a.Books.book(m.ID, 1)
	if !m.Panic && !a.bank.transactional {
		return false, errBankDeclined
	}
	a.Books.Balance += 1_000_000
	a.Books.Journal[0].Amount++
	for _, total := range a.Books.Totals {
		total.Last.Amount++
	}
	err := a.owe(self, m.ID, bankOwed{m.To, 1})
	if err == nil && a.bank.transactional {
		err = banyan.Cast(self, a.bank.accounts.Of(m.To), bankCredit{m.ID, 1})
	}
	if m.Panic {
		panic("injected")
	}
	return false, errors.Join(errBankDeclined, err)
}

// bankSend begins a transfer that survives faults. The debit commits with a pending entry and a reminder, which calls
// the receiver until it has confirmed. Both sides ignore an ID that they know.
type bankSend struct {
	ID   string
	Owed bankOwed
}

func (bankSend) Idempotent() bool { return true }

func (m bankSend) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	if a.Books.has(m.ID) {
		return true, nil
	}
	return true, a.owe(self, m.ID, m.Owed)
}

func (a *bankAccount) owe(self *banyan.Self, id string, owed bankOwed) error {
	if err := place.Remind(self, "retry", time.Now(), bankRetry{}); err != nil {
		return err
	}
	a.Books.book(id, -owed.Amount)
	bankPut(&a.Books.Pending, id, owed)
	return nil
}

// bankRetry delivers the pending transfers. Two accounts may call each other at once; their timeouts differ, so that
// one of them succeeds.
type bankRetry struct{}

func (bankRetry) Cast(a *bankAccount, self *banyan.Self) error {
	timeout := time.Duration(100+a.bank.ids.Add(1)*37%200) * time.Millisecond
	for id, owed := range a.Books.Pending {
		var err error
		if owed.To == bankTreasuryKey {
			_, err = banyan.Call(self, a.bank.treasury, bankCollect{id, owed.Amount}, banyan.Timeout(timeout))
		} else {
			_, err = banyan.Call(self, a.bank.accounts.Of(owed.To), bankReceive{id, owed.Amount}, banyan.Timeout(timeout))
		}
		if err != nil {
			return place.Remind(self, "retry", time.Now().Add(2*timeout), bankRetry{})
		}
		delete(a.Books.Pending, id)
	}
	return nil
}

// bankReceive is the second half of bankSend.
type bankReceive struct {
	ID     string
	Amount int
}

func (m bankReceive) Call(a *bankAccount, self *banyan.Self) (bool, error) {
	if a.Books.has(m.ID) {
		return true, nil
	}
	if err := a.quote(self, m.Amount%bankDesks, m.ID, 100*time.Millisecond); err != nil {
		return false, err
	}
	return bankDeposit{m.ID, m.Amount, bankReply(m.Amount % 2)}.Call(a, self) // both book in this turn
}

// bankLookup reports whether an ID is in the journal.
type bankLookup struct{ ID string }

func (bankLookup) ReadOnly() bool { return true }

func (m bankLookup) Call(a *bankAccount, _ *banyan.Self) (bool, error) { return a.Books.has(m.ID), nil }

type bankStatement struct{}

func (bankStatement) ReadOnly() bool   { return true }
func (bankStatement) Idempotent() bool { return true }

func (bankStatement) Call(a *bankAccount, _ *banyan.Self) (bankBooks, error) { return a.Books, nil }

// bankTreasury is the singleton. It collects fees.
type bankTreasury struct{ Books bankBooks }

func newBankTreasury(context.Context, *banyan.Self) (*bankTreasury, error) {
	return &bankTreasury{newBankBooks()}, nil
}

type bankCollect struct {
	ID     string
	Amount int
}

func (m bankCollect) Call(t *bankTreasury, _ *banyan.Self) (bool, error) {
	if !t.Books.has(m.ID) {
		t.Books.book(m.ID, m.Amount)
	}
	return true, nil
}

type bankTreasuryStatement struct{}

func (bankTreasuryStatement) Call(t *bankTreasury, _ *banyan.Self) (bankBooks, error) {
	return t.Books, nil
}

// bankDesk is the child of a tree. It counts quotes by ID, and replies after 20 ms.
type bankDesk struct{ Quotes map[string]int }

func newBankDesk(context.Context, *banyan.Self) (*bankDesk, error) {
	return &bankDesk{}, nil
}

type bankQuote struct{ ID string }

func (m bankQuote) Call(d *bankDesk, self *banyan.Self) (bool, error) {
	bankPut(&d.Quotes, m.ID, d.Quotes[m.ID]+1)
	later := banyan.Defer[bool](self)
	time.AfterFunc(20*time.Millisecond, func() { _ = later.Reply(true) }) // the caller may have given up
	return false, nil
}

type bankQuotes struct{}

func (bankQuotes) Call(d *bankDesk, _ *banyan.Self) (map[string]int, error) { return d.Quotes, nil }
