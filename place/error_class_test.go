// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/dist"
)

// discreetError hides the text of its cause.
type discreetError struct{ error }

func (discreetError) Error() string   { return "payment failed" }
func (e discreetError) Unwrap() error { return e.error }

func TestPortableErrorKeepsItsClass(t *testing.T) {
	for _, err := range []error{syscall.EACCES, discreetError{syscall.ECONNRESET}, discreetError{Temporary(ErrChanged)}} {
		remote := dist.TermReason(dist.ReasonTerm(portable(err)))
		if here, there := classify(err), classify(remote); !there.Temporary || here.Class != there.Class {
			t.Errorf("%v: %+v here, %+v on another node", err, here, there)
		}
		if outcome := encodeOutcome(nil, err); outcome[0] != outcomeRetry || !classify(decodeOutcome(outcome, nil)).Temporary {
			t.Errorf("%v: the outcome is %q", err, outcome)
		}
	}
	for _, err := range []error{errors.New("sold out"), ErrOutboxFull, syscall.ECONNRESET} {
		if portable(err) != err {
			t.Errorf("%v has changed to %v", err, portable(err))
		}
	}
	if remote := dist.TermReason(dist.ReasonTerm(Temporary(ErrChanged))); !errors.Is(remote, ErrChanged) || !isTemporary(remote) {
		t.Errorf("%v has lost its code or its mark", remote)
	}
}

// The row of a blocked post is written again whenever its setback changes.
func TestProgressOfIndexIsNoNewSetback(t *testing.T) {
	x := &index{id: "mail"}
	lacking := func(shards int) error {
		c := &coverage{shards: 8, missing: map[string]int{x.id: shards}}
		return c.check(x)
	}
	first, second := receivedSetback(lacking(5)), receivedSetback(lacking(4))
	if second != first || !first.Blocked {
		t.Errorf("%+v does not repeat %+v", second, first)
	}
}

func TestConflictIsRecognizedByItsText(t *testing.T) {
	for _, text := range []string{
		"update: the transaction was overtaken by others, 3 times, last at key 00",
		"update: the transaction conflicted with concurrent writes, until attempt 3",
	} {
		if !verdictOfText(text).Temporary {
			t.Errorf("%q is not temporary", text)
		}
	}
}
