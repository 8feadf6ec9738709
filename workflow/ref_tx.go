// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"reflect"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

// In a db transaction, a command is a post that commits with it. It has no reply, so a run that has finished,
// or has another input, is recognized by a read.

func init() { banyan.RegisterCast[startWithNonce]("%banyan_workflow_start_nonce") }

// startWithNonce is a start with the field that a post of it does not store.
type startWithNonce struct {
	Start start
	Nonce string
}

func (m startWithNonce) Cast(s *state, self *banyan.Self) error {
	m.Start.Nonce = m.Nonce
	return m.Start.Cast(s, self)
}

func (m start) sendInTx(ctx context.Context, to Ref, post place.PostOption, call []banyan.CallOption) error {
	if s := storedRun(ctx, to); s != nil && m.checkRepeat(s) != nil {
		return errOtherInput
	}
	note := m
	note.Posted = now()
	if m.Nonce != "" {
		return postForCall(ctx, to, startWithNonce{note, m.Nonce}, m, post, call)
	}
	return postForCall(ctx, to, note, m, post, call)
}

func (m signal) sendInTx(ctx context.Context, to Ref, post place.PostOption, call []banyan.CallOption) error {
	// The repeat of a signal with a key succeeds, also if the first has made the run finish.
	if !hasKey(call) && finishedRun(ctx, to) != nil {
		return ErrFinished
	}
	return postForCall(ctx, to, m, m, post, call)
}

func (m control) sendInTx(ctx context.Context, to Ref, post place.PostOption, call []banyan.CallOption) error {
	if s := finishedRun(ctx, to); s != nil && (s.Status != Canceled || m.Action == actionRetry) {
		return ErrFinished
	}
	return postForCall(ctx, to, m, m, post, call)
}

// finishedRun returns the state of a run that is known to have finished, or nil.
func finishedRun(ctx context.Context, r Ref) *state {
	if s := storedRun(ctx, r); s != nil && s.phase() == finished {
		return s
	}
	return nil
}

// storedRun returns the state of a run, or nil if that is not known.
func storedRun(ctx context.Context, r Ref) *state {
	if turn.CauseOf(ctx) != nil { // an earlier run of the turn may have sent the command in time
		return nil
	}
	s, found, err := runs.Peek(ctx, r.String())
	if err != nil || !found {
		return nil
	}
	return s
}

// postForCall posts note with the transaction of ctx. Where that cannot be atomic, it calls query after the commit.
func postForCall[N banyan.Note[*state], Q command](ctx context.Context, to Ref, note N, query Q,
	post place.PostOption, opts []banyan.CallOption) error {
	run := runs.Of(to.String())
	ctx = placeHooks.InPlaceOfCall(ctx, reflect.TypeFor[N](), reflect.ValueOf(query), opts, func(ctx context.Context) error {
		_, err := callRun(ctx, to, query, opts)
		return to.wrap("send to", err)
	})
	return place.Post(ctx, run, note, post)
}
