// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
)

// An outcome begins with one of these.
const (
	outcomeValue   = 'v'
	outcomeError   = 'e'
	outcomeUnknown = '?' // the reply was deferred, or could not be stored
	// outcomeRetry marks a temporary error. It is stored only if the turn had an effect, which needs Saved.
	outcomeRetry = 'r'
)

var unknownOutcome = []byte{outcomeUnknown}

func encodeOutcome(value any, err error) (outcome []byte) {
	outcome = unknownOutcome
	_ = guard.Call(func() { // a method of the value or of the error may panic
		kind, v := byte(outcomeValue), reflect.ValueOf(value)
		verdict := classify(hooks.Nested(err))
		if err != nil {
			answer := err
			kind, v = outcomeError, reflect.ValueOf(&answer)
			if verdict.Temporary {
				kind = outcomeRetry
			}
		}
		t, failed := codec.ValueType(v.Type().Elem())
		var data []byte
		if failed == nil {
			limit := codec.Limit{Bytes: maxOutcome, What: "the reply", OrTerm: true}
			data, failed = t.AppendWithin(append(make([]byte, 0, 16), kind), v.Elem(), limit)
		}
		if failed == nil && err != nil {
			class := verdict.Encode()
			if len(data)+len(class)+2*errclass.MaxLeafBytes <= maxOutcome { // the leaves must not cost the reply
				class = errclass.WithLeaves(class, err)
			}
			data = append([]byte{kind}, codec.WithErrorClass(data[1:], class)...)
		}
		if failed != nil && !codec.TermExceeds(v, maxOutcome) {
			data, failed = etf.Append([]byte{kind}, v.Interface())
		}
		if failed == nil && len(data) <= maxOutcome {
			outcome = data
		}
	})
	return outcome
}

func replay(r turn.Stamped, outcome []byte) {
	r.Set(func(value any) error { return decodeOutcome(outcome, value) })
}

// decodeOutcome is the reverse of encodeOutcome.
func decodeOutcome(outcome []byte, value any) (answer error) {
	v := reflect.ValueOf(value)
	if len(outcome) == 0 || outcome[0] == outcomeUnknown {
		return fmt.Errorf("%w: the call has taken effect, but its reply was not stored", banyan.ErrReplyLost)
	}
	if outcome[0] != outcomeValue && outcome[0] != outcomeUnchanged {
		v = reflect.ValueOf(&answer)
	}
	t, err := codec.ValueType(v.Type().Elem())
	if err == nil {
		err = t.UnmarshalWhole(outcome[1:], v.Elem(), nil, nil)
	} else {
		err = codec.UnmarshalTermWhole(outcome[1:], v)
	}
	if err != nil {
		return fmt.Errorf("%w: the call has taken effect, but its stored reply cannot be read: %w", banyan.ErrReplyLost, err)
	}
	if answer != nil {
		errclass.Set(answer, classOfReceipt(answer, codec.ErrorClass(outcome[1:])))
	}
	return answer
}
