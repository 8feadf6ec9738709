// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/transport"
)

// The sender of a reply tells whether the server answers an error or its node says what became of the call. Nodes of
// before banyan.NestedError send what a nested call came to in the same words as the latter, but in the server's name.
func TestWhoSaysThatACallFailed(t *testing.T) {
	_, _, a, b, _, ba := connected(t, newMemory(), nil)
	server, other, tag := b.pid(8), b.pid(9), a.ref(5)
	nobody, ok := banyan.ErrorByCode("banyan.undelivered.noproc")
	if !ok || !errors.Is(nobody, banyan.ErrNotDelivered) {
		t.Fatal(nobody)
	}
	for _, tc := range []struct {
		from   banyan.PID
		err    error
		answer bool
	}{
		{banyan.PID{}, nobody, false},
		{banyan.PID{}, fmt.Errorf("%w: no such field", banyan.ErrNotUnderstood), false},
		{server, nobody, true},
		{server, banyan.ErrNoProcess, true},
		{server, &banyan.ProcessError{PID: server, Reason: banyan.ErrKilled}, false},
		{server, &banyan.ProcessError{PID: other, Reason: banyan.ErrKilled}, true},
	} {
		a.expect(tag, reflect.TypeFor[int]())
		err := ba.Send(&transport.Signal{Op: transport.OpSendAlias, From: tc.from, To: a.pid(7), Ref: tag, Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Err: tc.err}})
		if err != nil {
			t.Fatal(err)
		}
		if e := a.next(t, "complete"); e.answer != tc.answer || e.err == nil {
			t.Errorf("%v from %v: the server's answer: %v, %v", tc.err, tc.from, e.answer, e.err)
		}
	}
}

// What a nested call came to travels in words that no reader, of whatever age, takes for news of its own call.
func TestNestedErrorsOnTheWire(t *testing.T) {
	nobody, _ := banyan.ErrorByCode("banyan.undelivered.noproc")
	died := &banyan.ProcessError{PID: banyan.PID{Node: "a@b", ID: 7, Creation: 9}, Delivered: true, Reason: &banyan.PanicError{Value: "boom", Stack: "there"}}
	for _, inner := range []error{nobody, &banyan.OpError{Op: "call", To: "<x>", Err: nobody}, died, &banyan.OpError{Op: "call", To: "<x>", Err: died},
		fmt.Errorf("shelf: %w", nobody), fmt.Errorf("%w: %w", banyan.ErrMailboxFull, banyan.ErrNotDelivered), banyan.ErrNotDelivered, banyan.ErrDied} {
		err := friend.Of[banyan.Node]().Nested(inner)
		got := travel(t, err)
		var p *banyan.ProcessError
		if errors.Is(got, banyan.ErrNotDelivered) || errors.Is(got, banyan.ErrDied) || errors.As(got, &p) || got.Error() != inner.Error() {
			t.Errorf("%v arrived as %v (%T)", inner, got, got)
		}
		if errors.Is(inner, banyan.ErrNoProcess) && !errors.Is(got, banyan.ErrNoProcess) {
			t.Errorf("%v lost its meaning: %T", inner, got)
		}
	}
}
