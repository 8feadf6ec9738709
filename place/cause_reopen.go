// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A run that fails because of its last call reopens that call: the next run makes it again, so that a bill which was
// declined succeeds once there is money. The list of these calls commits before the failure is reported, as a receipt
// of the calling process. The next run deletes it before its first call, so a call is reopened only once.

// failed is called when a run has failed with err. If that is the handler's reaction to its last call, and the call had
// no effect, nothing has been built on the outcome, and the retry of the turn asks again. An outage or a panic is not
// such a reaction: an earlier run may have continued from the same outcome.
func (c *cause) failed(err error) {
	c.unfinished = true
	c.closeTrail()
	releasePremises(c.a.tenure.p.life, c.premises.Load())
	c.a.mu.Lock()
	var last []answered
	if c.nested != nil {
		last, c.nested.last = c.nested.last, nil
	}
	c.a.mu.Unlock()
	if len(last) == 0 {
		return
	}
	verdict := classify(err)
	if c.call != nil && c.call.sort != stampDerived && !verdict.Temporary { // it is not retried
		return
	}
	var ids []string
	for _, call := range last {
		if verdict.Class == failure.Refusal || verdict.Throttled || call.refusal != nil && wraps(err, call.refusal) {
			ids = append(ids, call.id)
		}
	}
	switch {
	case len(ids) == 0:
	case c.storesReopened():
		c.a.calls.commitReceipt(nil, c.reopenedReceipt(ids))
	default:
		recentOf(c.a.tenure.p).reopened.put(c.runsKey(), ids, maxReopened)
	}
}

// storesReopened reports whether the calls to reopen survive a move. They need not for the call of a client, whose
// temporary error is not an outcome: its next repeat succeeds.
func (c *cause) storesReopened() bool {
	return (c.call == nil || c.call.sort == stampDerived) && c.a.asTarget().hasRows()
}

func (c *cause) reopenedReceipt(ids []string) store.Receipt {
	r := store.Receipt{ID: fmt.Sprintf("%c%x", reopenedPrefix, digestOf(c.id())), Expires: storedTime(c.a.clock().Now().Add(time.Until(c.until)))}
	if len(ids) > 0 {
		r.Outcome = []byte(strings.Join(ids, " "))
	}
	return r
}

const reopenedPrefix = 'o'

// beginCalls prepares the first call of a run. Several goroutines may call it.
func (c *cause) beginCalls() error {
	a := c.a
	a.mu.Lock()
	begun := c.nested != nil
	a.mu.Unlock()
	if begun {
		return nil
	}
	var reopened []string
	if c.storesReopened() {
		found, err := a.calls.findReceipt(c.reopenedReceipt(nil).ID, &stamp{})
		if err != nil {
			return err
		}
		reopened = strings.Fields(string(found.Outcome))
	}
	if len(reopened) > 0 {
		if err := a.calls.awaitReceipt(c.reopenedReceipt(nil)); err != nil {
			return err
		}
	}
	reopened = append(reopened, recentOf(a.tenure.p).reopened.take(c.runsKey())...)
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.nested == nil {
		c.nested = &nestedCalls{}
	}
	c.nested.reopened = append(c.nested.reopened, reopened...)
	return nil
}

// runsKey is the same for the runs of a cause in one tenure.
func (c *cause) runsKey() string {
	return fmt.Sprint(c.a.tenure.token.Value(), " ", c.a.name, " ", c.id())
}

// maxReopened bounds the lists that are not stored. After a move, the next run gets the stored outcomes, and fails as
// the last one did.
const maxReopened = 1 << 15

// wraps is errors.Is for errors of the program, whose methods may panic.
func wraps(err, target error) (yes bool) {
	_ = guard.Call(func() { yes = errors.Is(err, target) })
	return yes
}
