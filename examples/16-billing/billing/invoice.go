// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Invoice has the base price of the next period and the usage of the last.
type Invoice struct {
	ID       string `json:"id"`
	Cents    int64  `json:"cents"`
	Attempts int    `json:"attempts"`
	Paid     bool   `json:"paid"`
}

func (a *Account) due() (cents int64) {
	for _, inv := range a.Invoices {
		if !inv.Paid {
			cents += inv.Cents
		}
	}
	return cents
}

// unpaid returns nil if the invoice is paid or does not exist.
func (a *Account) unpaid(id string) *Invoice {
	if i := slices.IndexFunc(a.Invoices, func(inv Invoice) bool { return inv.ID == id && !inv.Paid }); i >= 0 {
		return &a.Invoices[i]
	}
	return nil
}

// EndPeriod is the reminder at the end of the trial and of each period.
type EndPeriod struct{}

// Cast writes an invoice and charges it. Usage during the trial is free, and a suspended account gets no invoice.
func (EndPeriod) Cast(a *Account, self *banyan.Self) error {
	a.PeriodEnd = a.PeriodEnd.Add(period)
	if err := place.Remind(self, "period", a.PeriodEnd, EndPeriod{}); err != nil || a.Status == "suspended" {
		return err
	}
	if a.Status == "trial" {
		a.Status, a.Units = "active", 0
	}
	plan := plans[a.Plan]
	inv := Invoice{ID: fmt.Sprintf("%s.%d", place.Key(self), len(a.Invoices)+1), Cents: plan.base + a.Units*plan.perUnit}
	a.Invoices, a.Units = append(a.Invoices, inv), 0
	return errors.Join(audit(self, "invoice %s: %d", inv.ID, inv.Cents), Dun{inv.ID}.Cast(a, self))
}

// Dun is the next step for an unpaid invoice.
type Dun struct{ Invoice string }

// Cast charges the invoice. Three days later it sends a mail and charges again, and after three more it suspends.
func (m Dun) Cast(a *Account, self *banyan.Self) error {
	inv := a.unpaid(m.Invoice)
	if inv == nil {
		return nil
	}
	var mailed error
	switch inv.Attempts {
	case 1:
		a.Status = "past_due"
		mailed = mails.Add(self, Mail{a.Email, "payment failed"})
	case 2:
		a.Status = "suspended"
		return errors.Join(audit(self, "suspended"), mails.Add(self, Mail{a.Email, "account suspended"}))
	}
	inv.Attempts++
	return errors.Join(mailed,
		charges.Add(self, Charge{place.Key(self), inv.ID, inv.Cents}),
		place.Remind(self, "dun "+inv.ID, time.Now().Add(3*day), m))
}

// Charged is the result of a charge.
type Charged struct {
	Invoice string
	Paid    bool
}

// Cast ignores an invoice that is paid already, because the job and the webhook may both report it.
func (m Charged) Cast(a *Account, self *banyan.Self) error {
	inv := a.unpaid(m.Invoice)
	if inv == nil {
		return nil
	}
	if !m.Paid {
		if a.Status == "active" {
			a.Status = "past_due"
		}
		return audit(self, "declined %s", inv.ID)
	}
	inv.Paid = true
	if a.due() == 0 {
		a.Status = "active"
	}
	return errors.Join(audit(self, "paid %s", inv.ID),
		place.Cancel(self, "dun "+inv.ID),
		place.Post(self, revenue.Of("total"), Earn{inv.Cents}))
}

// Settle is Charged as a call, for the provider's webhook.
type Settle Charged

// Call returns the status of the account.
func (m Settle) Call(a *Account, self *banyan.Self) (string, error) {
	if !a.exists() {
		return "", ErrNotFound
	}
	err := Charged(m).Cast(a, self)
	return a.Status, err
}

// Revenue is the sum of all paid invoices.
type Revenue struct {
	Cents    int64 `json:"cents"`
	Invoices int64 `json:"invoices"`
}

// Earn reports a paid invoice.
type Earn struct{ Cents int64 }

// Cast adds it to the revenue.
func (m Earn) Cast(r *Revenue, _ *banyan.Self) error {
	r.Cents += m.Cents
	r.Invoices++
	return nil
}
