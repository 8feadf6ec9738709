// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/internal/codec"
)

// This file has what the command and the observer show of a run in addition to its Info.

type runDetails struct {
	Info          Info
	Input, Result storedValue
	Steps         []stepDetails // one for each of Info.Steps
	Unread        []unreadSignal
}

type stepDetails struct {
	Queued   time.Time
	Waited   waitDetails
	Attempts []attemptDetails
	// Omitted counts the attempts that are missing after the first.
	Omitted       int
	Signal        string // the one that the step has received
	Input, Result storedValue
}

type waitDetails struct {
	Limit             string // "" for none
	Started, Finished time.Time
}

type attemptDetails struct {
	Started, Finished time.Time
	State             string // running, done, failed or interrupted
	Error             string
}

type unreadSignal struct {
	Name  string
	Value storedValue
}

// storedValue is an encoded value of the program. It is empty if there is none.
type storedValue []byte

// JSON renders the value without its type, which this build may no longer have. It returns nil for no value.
func (v storedValue) JSON() []byte {
	if len(v) == 0 {
		return nil
	}
	if text := codec.JSON(v); text != nil {
		return text
	}
	return strconv.AppendQuote(nil, "(the stored value cannot be shown as JSON)")
}

// Details is Ref.Get with attempts and values. The caller must guard the values as it does the states of entities.
func (internals) Details(ctx context.Context, r Ref) (runDetails, error) {
	s, err := r.peek(ctx)
	if err != nil {
		return runDetails{}, err
	}
	d := runDetails{Info: s.info(r), Input: s.Input, Result: s.Outcome.Value}
	for _, step := range d.Info.Steps {
		e, _ := s.Steps.Get(step.Name)
		d.Steps = append(d.Steps, e.details())
	}
	for _, m := range s.Signals {
		d.Unread = append(d.Unread, unreadSignal{m.Name, m.Value})
	}
	return d, nil
}

func (e entry) details() stepDetails {
	d := stepDetails{Omitted: e.Omitted, Signal: e.Chosen, Input: e.Input, Result: e.Outcome.Value}
	if e.Kind == kindSignal && e.State == stepDone {
		d.Signal = e.To
	}
	if e.Limit != "" && !e.finished() {
		d.Queued = timeOf(e.Queued)
	}
	if w := e.Waited; w != nil {
		d.Waited = waitDetails{w.Limit, timeOf(w.From), timeOf(w.To)}
	}
	for _, past := range e.Past {
		state := "failed"
		if past.Ended == 0 {
			state = "interrupted"
		}
		d.Attempts = append(d.Attempts, attemptDetails{timeOf(past.Began), timeOf(past.Ended), state, past.Error})
	}
	if e.Began == 0 {
		return d
	}
	last := attemptDetails{Started: timeOf(e.Began), State: "interrupted"}
	if e.State == stepRunning || e.State == stepDone {
		last.State = string(e.State)
		last.Finished = timeOf(e.Finished)
	}
	d.Attempts = append(d.Attempts, last)
	return d
}

// Inspect implements banyan.Inspector. It omits the values, because a role that may not read stored states can inspect
// a process.
func (s *state) Inspect() any {
	return map[string]string{
		"status":    string(s.Status),
		"executing": strconv.FormatBool(s.Executing),
		"epoch":     strconv.Itoa(s.Epoch),
		"steps":     strconv.Itoa(s.Steps.Len()),
		"waits":     strconv.Itoa(len(s.Waits)),
		"signals":   strconv.Itoa(len(s.Signals)),
		"values":    `see the page of the run, or "banyan workflow get --values"`,
	}
}
