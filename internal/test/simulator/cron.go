// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/place"
)

// The cron job runs each minute. Its tokens have no op. Each occurrence that has been attempted must succeed or become
// a dead letter, also if the next one is due meanwhile.

const (
	cronOption = "Cron"
	// cronOutage outlasts the interval of the schedule.
	cronOutage = 65 * second
)

// cronOutcomes has the outcome of the early occurrences for each N of the setting.
var cronOutcomes = []Outcome{Success, Temporary, NotNow, Permanent}

// occurrence is a scheduled time of the cron job that has been attempted.
type occurrence struct {
	first, last Duration // the starts of attempts
	outcome     Outcome  // of its early attempts
	failures    int
	succeeded   bool
}

// addCronFailures lets the occurrences fail that begin before the operator has fixed the program, and at least one.
func (g *generator) addCronFailures() {
	for i, setting := range g.scenario.Settings {
		if setting.Option == cronOption {
			g.scenario.Settings[i].N = g.random.IntN(len(cronOutcomes))
		}
	}
}

func occurrenceToken(at time.Time) token { return token(fmt.Sprint(payout, at.UTC().Format("-15:04"))) }

// tokenOfOccurrence returns the token of a dead letter of the cron job, or "".
func tokenOfOccurrence(l place.DeadLetter) token {
	var at time.Time
	if l.Name != payout || json.Unmarshal([]byte(l.JSON), &at) != nil {
		return ""
	}
	return occurrenceToken(at)
}

// payOut is the cron job.
func (n *node) payOut(ctx context.Context, at time.Time) error {
	if err := n.enter(); err != nil {
		return err
	}
	w, t := n.w, occurrenceToken(at)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.chargeProvider(t, place.JobID(ctx))
	w.lastPayout = now()
	o := w.occurrences[t]
	if o == nil {
		o = &occurrence{first: now(), outcome: Success}
		if setting, _ := w.scenario.setting(payout, cronOption); !w.fixed || len(w.occurrences) == 0 {
			o.outcome = cronOutcomes[setting.N%len(cronOutcomes)]
		}
		w.occurrences[t] = o
	}
	err := o.attempt()
	w.tracef("%s on node %d: %v", t, n.number, err)
	return err
}

func (o *occurrence) attempt() (err error) {
	o.last = now()
	switch {
	case o.outcome == Temporary && now() < o.first+cronOutage:
		err = errFailed
	case o.outcome == NotNow && o.failures == 0:
		err = place.NotNow(errFailed, cronOutage.std())
	case o.outcome == Permanent && o.failures == 0:
		err = place.Permanent(errFailed)
	default:
		o.succeeded = true
		return nil
	}
	o.failures++
	return err
}

// checkCron checks that the cron job still runs.
func (a *analysis) checkCron() {
	const overdue = 70 * second
	if a.plan.uses[payout] && a.lastPayout < a.fixedAt && now() > a.fixedAt+overdue {
		a.report(neverHappened, append(slices.Clone(a.deletedBuiltins), payout), "the cron job has not run since %v", a.lastPayout)
	} else if a.plan.uses[payout] && a.lastPayout < a.fixedAt {
		a.report(workRemains, nil, "the cron job is not due yet")
	}
}

// checkOccurrences checks that no occurrence has vanished after an attempt.
func (a *analysis) checkOccurrences() {
	for _, t := range slices.Sorted(maps.Keys(a.occurrences)) {
		o := a.occurrences[t]
		if !o.succeeded && !a.discarded(t) && !a.undone("", o.first, o.last) {
			a.report(neverHappened, []string{payout, string(o.outcome)}, "%s has not run since it failed at %v", t, o.last)
		}
	}
}
