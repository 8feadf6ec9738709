// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/itemcodec"
)

// discreetError hides the text of its cause.
type discreetError struct{ error }

func (discreetError) Error() string   { return "payment failed" }
func (e discreetError) Unwrap() error { return e.error }

func TestReceiptKeepsTheClassOfItsError(t *testing.T) {
	for _, err := range []error{syscall.EACCES, discreetError{syscall.ECONNRESET}, discreetError{Temporary(ErrChanged)}} {
		outcome := encodeOutcome(nil, err)
		stored := classify(decodeOutcome(outcome, nil))
		if outcome[0] != outcomeRetry || !stored.Temporary || stored.Class != classify(err).Class {
			t.Errorf("%v: the outcome is %q", err, outcome)
		}
	}
}

func TestOnlyAReceiptWithoutAClassIsJudgedByItsText(t *testing.T) {
	for text, class := range map[string]failure.Class{
		"sold out":                            failure.Refusal,
		"no courier [banyan:temporary]":       failure.Unavailable,
		"dial tcp 10.0.0.7:5432: i/o timeout": failure.Unavailable,
		"process died in the call: killed":    failure.Unavailable,
		"open /rates.csv: permission denied":  failure.Internal,
		"redis: nil":                          failure.Internal,
	} {
		err := errors.New(text)
		data, failed := itemcodec.EncodeValue(reflect.ValueOf(&err).Elem())
		if failed != nil {
			t.Fatal(failed)
		}
		if got := classify(decodeOutcome(append([]byte{outcomeError}, data...), nil)); got.Class != class {
			t.Errorf("%q in a receipt without a class: got %+v, want class %d", text, got, class)
		}
		for _, other := range []error{err, friend.Of[dist.Transport]().TermReason(friend.Of[dist.Transport]().ReasonTerm(err)), decodeOutcome(encodeOutcome(nil, err), nil)} {
			if got := classify(other); got != (failure.Verdict{}) {
				t.Errorf("%q as a %T: got %+v, want a plain error", text, other, got)
			}
		}
	}
}

// A verdict may lack the flag for an exit.
func TestExitIsImpliedByAnOverruledCode(t *testing.T) {
	err := friend.Of[dist.Transport]().TermReason(friend.Of[dist.Transport]().ReasonTerm(fmt.Errorf("relay: %w", ErrInvalidKey)))
	errclass.Set(err, outage(textProcessFailed).Encode())
	if v := classify(err); !v.Exit || !v.Temporary || v.Class != failure.Unavailable {
		t.Errorf("got %+v, want an exit", v)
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
