// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	day      = 24 * time.Hour
	period   = 30 * day
	maxText  = 200           // bytes of an e-mail address or a slug
	maxUnits = 1_000_000_000 // of an account in one period
	burst    = 100           // usage reports of an account
	rate     = 50            // usage reports per second, after the burst
)

// plans has the prices in cents.
var plans = map[string]struct{ base, perUnit int64 }{"basic": {1000, 1}, "pro": {5000, 2}}

// The errors of the service, with their HTTP statuses.
var (
	ErrInvalid   = service.Error("billing_invalid", http.StatusBadRequest, "invalid request body")
	ErrPlan      = service.Error("billing_plan", http.StatusBadRequest, "invalid plan: use basic or pro")
	ErrContact   = service.Error("billing_contact", http.StatusBadRequest, "invalid email or slug: both are required")
	ErrUnits     = service.Error("billing_units", http.StatusBadRequest, "invalid units: use a positive integer within the limit")
	ErrSuspended = service.Error("billing_suspended", http.StatusPaymentRequired, "the account is suspended")
	ErrNotFound  = service.Error("billing_not_found", http.StatusNotFound, "the account does not exist")
	ErrExists    = service.Error("billing_exists", http.StatusConflict, "the account exists with other values")
	ErrRate      = service.Error("billing_rate", http.StatusTooManyRequests, "too many usage reports")
)

// Account is the state of one customer.
type Account struct {
	Email     string    `json:"email"`
	Slug      string    `json:"slug"`
	Plan      string    `json:"plan"`
	Status    string    `json:"status"` // trial, active, past_due or suspended; empty before signup
	PeriodEnd time.Time `json:"period_end"`
	Units     int64     `json:"units"` // used in this period
	Invoices  []Invoice `json:"invoices"`
	Refilled  time.Time `json:"-"` // when the rate limit allows a whole burst again
}

func (a *Account) exists() bool { return a.Status != "" }

func audit(self *banyan.Self, format string, args ...any) error {
	return history.Append(self, fmt.Sprintf(format, args...))
}

// SignUp creates an account. It fails with place.ErrTaken if another has the address or the slug.
type SignUp struct{ Email, Slug, Plan string }

// Call starts the trial and returns the status. A repeat changes nothing.
func (m SignUp) Call(a *Account, self *banyan.Self) (string, error) {
	m.Email, m.Slug = strings.ToLower(m.Email), strings.ToLower(m.Slug)
	switch _, known := plans[m.Plan]; {
	case !known:
		return "", ErrPlan
	case !strings.Contains(m.Email, "@") || m.Slug == "" || max(len(m.Email), len(m.Slug)) > maxText:
		return "", ErrContact
	case m == SignUp{a.Email, a.Slug, a.Plan}:
		return a.Status, nil
	case a.exists():
		return "", ErrExists
	}
	a.Email = m.Email
	a.Slug = m.Slug
	a.Plan = m.Plan
	a.Status = "trial"
	a.PeriodEnd = time.Now().Add(time.Duration(service.Use[Trial](self)))
	return a.Status, errors.Join(audit(self, "signed up for %s", a.Plan), place.Remind(self, "period", a.PeriodEnd, EndPeriod{}))
}

// Record reports usage.
type Record struct{ Units int64 }

// Call returns the units of this period.
func (m Record) Call(a *Account, self *banyan.Self) (int64, error) {
	wait := max(0, time.Until(a.Refilled)) + time.Second/rate
	switch {
	case !a.exists():
		return 0, ErrNotFound
	case a.Status == "suspended":
		return 0, ErrSuspended
	case m.Units < 1 || m.Units > maxUnits-a.Units:
		return 0, ErrUnits
	case wait > burst*time.Second/rate:
		return 0, ErrRate // a 429 is not stored for the idempotency key
	}
	a.Units, a.Refilled = a.Units+m.Units, time.Now().Add(wait)
	return a.Units, audit(self, "used %d", m.Units)
}

// Erase deletes an account with its history and reminders, and frees its address and slug.
type Erase struct{}

// Call reports whether the account existed.
func (Erase) Call(a *Account, self *banyan.Self) (bool, error) { return a.exists(), place.Delete(self) }
