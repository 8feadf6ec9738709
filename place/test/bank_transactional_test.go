// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has the parts of the bank that commit 6fe7244 has no API for: see bank_test.go.

func TestBankTransactional(t *testing.T) { runBanks(t, place.Transactional(), true) }

func init() {
	banyan.RegisterCall[bankClose]("bank close")
	banyan.RegisterCall[bankSubscribe]("bank subscribe")
	place.RegisterReminder[bankInstallment]("bank installment")
	bankOperations = append(bankOperations, (*bankTeller).openAndDelete, (*bankTeller).subscribe)
}

// bankClose deletes the account.
type bankClose struct{}

func (bankClose) Call(_ *bankAccount, self *banyan.Self) (bool, error) {
	return true, place.Delete(self)
}

// openAndDelete deletes an account that has money and a reminder, and sometimes opens it again. Neither the old money
// nor the reminder may come back.
func (c *bankTeller) openAndDelete() {
	id := c.newID("delete")
	key := bankTemporary + id
	account := c.accounts.Of(key)
	_, err := banyan.Call(c.ctx(), account, bankDeposit{ID: "old", Amount: 1})
	if err == nil {
		after := time.Duration(c.random.IntN(2000)) * time.Millisecond
		_, err = banyan.Call(c.ctx(), account, bankSchedule{bankCredit{"reminder", 1}, after})
	}
	if !c.succeeded(id, err) {
		return
	}
	if c.random.IntN(2) == 0 {
		_, err = banyan.Call(c.ctx(), account, bankClose{})
	} else {
		err = c.accounts.Delete(c.ctx(), key)
	}
	var want []bankEntry
	if err == nil && c.random.IntN(2) == 0 {
		_, err = banyan.Call(c.ctx(), account, bankDeposit{ID: "new", Amount: 2})
		want = []bankEntry{{"new", 2}}
	}
	if !c.succeeded(id, err) {
		return
	}
	c.atAudit(func() {
		if got := c.statement(key).Journal; !slices.Equal(got, want) {
			c.errorf("%s has the journal %v after its deletion, want %v", key, got, want)
		}
	})
}

const bankInstallments = 3

// bankSubscribe sets a repeating reminder, which cancels itself after bankInstallments deposits.
type bankSubscribe struct{ ID string }

func (m bankSubscribe) Call(_ *bankAccount, self *banyan.Self) (bool, error) {
	return true, place.RemindEvery(self, m.ID, 700*time.Millisecond, bankInstallment(m))
}

type bankInstallment struct{ ID string }

func (m bankInstallment) id(n int) string { return fmt.Sprint(m.ID, "/", n) }

func (m bankInstallment) Cast(a *bankAccount, self *banyan.Self) error {
	n := 1
	for a.Books.has(m.id(n)) {
		n++
	}
	a.Books.book(m.id(n), 1)
	if n == bankInstallments {
		return place.Remind(self, m.ID, time.Time{}, nil)
	}
	return nil
}

func (c *bankTeller) subscribe() {
	id, key := c.newID("installment"), c.keys()[0]
	_, err := banyan.Call(c.ctx(), c.accounts.Of(key), bankSubscribe{id})
	for n := 1; n <= bankInstallments; n++ {
		c.record(bankInstallment{id}.id(n), map[string]int{key: 1}, err)
	}
}
