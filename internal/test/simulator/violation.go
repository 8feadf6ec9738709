// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Symptom is a way in which an oracle fails. It begins with the name of the oracle.
type Symptom string

// Conservation: every token moves once, and the provider's books agree with the runs.
const (
	tookEffectTwice  Symptom = "conservation: took effect twice"
	chargedTwice     Symptom = "conservation: charged twice"
	commitLost       Symptom = "conservation: acknowledged turn is lost"
	failureCommitted Symptom = "conservation: failed turn has committed"
	uncommittedCause Symptom = "conservation: effect of a turn that did not commit"
	undoneAnswer     Symptom = "conservation: answered by a turn that a restore has undone"
	historyForks     Symptom = "conservation: history forks"
	stateVanished    Symptom = "conservation: state vanished without a deletion"
	deletionIgnored  Symptom = "conservation: state survived a deletion"
	stateDiffers     Symptom = "conservation: state differs from what was committed"
	wrongReply       Symptom = "conservation: repeat got another outcome"
	unstableID       Symptom = "conservation: id changed between attempts"
	outOfOrder       Symptom = "conservation: out of order"
	ranEarly         Symptom = "conservation: ran before it was due"
	revokedRan       Symptom = "conservation: ran although it was canceled"
	twoHolders       Symptom = "conservation: two valid holders"
	twoOwners        Symptom = "conservation: unique value has two owners"
	wronglyTaken     Symptom = "conservation: free value was refused"
	notUndone        Symptom = "conservation: step was not undone"
	ranAfterCancel   Symptom = "conservation: step ran after a cancellation"
	booksDiffer      Symptom = "conservation: books differ from the run"
	wrongRetry       Symptom = "conservation: retry breaks its policy"
	wrongRefusal     Symptom = "conservation: refusal breaks its rules"
	wrongDoubt       Symptom = "conservation: doubt differs from the attempts"
	limitExceeded    Symptom = "conservation: limit exceeded"
)

// Liveness: after the faults have ended and the remedies were applied, all work ends and every key answers.
const (
	neverHappened Symptom = "liveness: work never happened"
	runStuck      Symptom = "liveness: run does not end"
	consumerStuck Symptom = "liveness: consumer does not get an entry"
	noAnswer      Symptom = "liveness: no answer"
	nodeDown      Symptom = "liveness: node does not start"
	workRemains   Symptom = "liveness: work remains"
	killsForEver  Symptom = "liveness: keeps killing nodes"
	notExpired    Symptom = "liveness: does not expire"
	rowsRemain    Symptom = "liveness: rows remain"
)

// Transparency: moves, splits and compatible deploys change no outcome.
const (
	failedWithoutFault   Symptom = "transparency: failed without a fault"
	repeatedWithoutFault Symptom = "transparency: repeated without a fault"
	castLost             Symptom = "transparency: cast lost without a fault"
	innocentGivenUp      Symptom = "transparency: healthy work became a dead letter"
)

// Reads: a read is right or fails.
const (
	wrongRead  Symptom = "reads: wrong state"
	staleRead  Symptom = "reads: stale state"
	wrongQuery Symptom = "reads: wrong query result"
	wrongEntry Symptom = "reads: wrong log entry"
	wrongLog   Symptom = "reads: log differs from the history"
)

// Isolation: a stall delays only what the manual says that it delays.
const (
	bystanderDelayed Symptom = "isolation: another key was delayed"
	startedLate      Symptom = "isolation: work started late without a reason"
	runIdle          Symptom = "isolation: running workflow does nothing"
)

// Quiet: planned operations log no error and raise no alarm, and lasting unavailability raises one.
const (
	errorLogged  Symptom = "quiet: error logged without a fault"
	falseAlarm   Symptom = "quiet: alarm without a fault"
	missingAlarm Symptom = "quiet: unavailable without an alarm"
)

// The process of a scenario has panicked, has failed a check of package servicetest, or makes no progress.
const (
	crashed Symptom = "process: failed"
	wedged  Symptom = "process: stuck in real time"
)

// Violation is a failure of an oracle.
type Violation struct {
	Symptom Symptom
	// Facts are the circumstances that tell causes apart.
	Facts []string
	Text  string
}

func (v Violation) String() string {
	if len(v.Facts) == 0 {
		return fmt.Sprintf("%s: %s", v.Symptom, v.Text)
	}
	return fmt.Sprintf("%s: %s [%s]", v.Symptom, v.Text, strings.Join(v.Facts, ", "))
}

// typeArguments matches the long names of this package's generic messages in errors.
var typeArguments = regexp.MustCompile(`(simulator\.\w+)\[\S*\]`)

func violation(s Symptom, facts []string, format string, args ...any) Violation {
	facts = slices.Clone(facts)
	slices.Sort(facts)
	text := typeArguments.ReplaceAllString(fmt.Sprintf(format, args...), "$1")
	return Violation{s, slices.Compact(facts), text}
}
