// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan/place"
)

type stepKind string

const (
	kindStep   stepKind = "step"
	kindCall   stepKind = "call"
	kindSleep  stepKind = "sleep"
	kindSignal stepKind = "signal"
	kindChild  stepKind = "child"
)

// stepState also says who may change an entry: the entity while it is waiting or blocked, and otherwise the job.
type stepState string

const (
	stepReady   stepState = "ready"
	stepRunning stepState = "running" // an attempt may be under way
	stepWaiting stepState = "waiting"
	stepBlocked stepState = "blocked" // until an operator retries
	stepDone    stepState = "done"
	stepFailed  stepState = "failed"
)

// entry is what a run stores of a step. All stored times are Unix microseconds, or 0.
type entry struct {
	Name              string
	Kind              stepKind
	State             stepState
	Number, Order     int // ranks among the steps of the run: by start, and once finished by finish
	Started, Finished int64
	Due               int64   // while waiting
	Outcome           outcome // before the step has finished, of the last attempt

	// To is the signal, the callee or the child. Input is stored if a repeat or an undo must use the same.
	To    string
	Input []byte
	Keep  time.Duration // of a child

	// Failures are counted from Since. Uncertain means that an attempt may have had an effect. Round counts the changes of
	// the step's id. Decisive means that the outcome matters to a canceled run: see mustFinish.
	Failures, Round     int
	Since               int64
	Uncertain, Decisive bool

	Undo *undoRecord // nil if the step began without one
}

// undoRecord is empty except for UndoCall.
type undoRecord struct {
	To      string
	Message []byte
}

func (e entry) finished() bool { return e.State == stepDone || e.State == stepFailed }

// mustFinish reports whether a step continues in a canceled run, because its outcome decides what to undo.
func (e entry) mustFinish() bool { return e.Uncertain && e.Decisive }

func (e *entry) finish(o outcome) {
	if e.State, e.Outcome, e.Due, e.Finished = stepDone, o, 0, now(); o.Failure != nil {
		e.State = stepFailed
	}
}

func (e entry) size() int {
	n := 600 + len(e.Input) + len(e.Outcome.Value) + 2*len(e.Outcome.Failure.text())
	if e.Undo != nil {
		n += len(e.Undo.Message)
	}
	return n
}

// outcome is an encoded value or an error.
type outcome struct {
	Value   []byte
	Failure *failure
}

func (o outcome) known() bool { return len(o.Value) > 0 || o.Failure != nil }

type failure struct {
	Text    string
	Encoded []byte // empty if that was not possible
}

func failed(err error) outcome {
	f := &failure{Text: shorten(fmt.Sprint(err))}
	if data, _ := place.Encode(err); len(data) <= 16<<10 { // without it, the text remains
		f.Encoded = data
	}
	return outcome{Failure: f}
}

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), 2000)], "?") }

func (f *failure) err() error {
	if err, invalid := place.Decode[error](f.Encoded); err != nil && invalid == nil {
		return err
	}
	return errors.New(f.Text)
}

func (f *failure) text() string {
	if f == nil {
		return ""
	}
	return f.Text
}

func now() int64 { return time.Now().UnixMicro() }

func after(d time.Duration) int64 { return now() + max(d, 0).Microseconds() }

func since(t int64) time.Duration { return time.Since(time.UnixMicro(t)) }

func timeOf(t int64) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(t).UTC()
}
