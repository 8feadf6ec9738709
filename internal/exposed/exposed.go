// SPDX-License-Identifier: Apache-2.0

package exposed

import (
	"context"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/typereg"
)

// Verb is the name of an operation in the gateway's protocol.
type Verb string

// The comments say what [ID.Name], [ID.Part] and [Request.Key] are.
const (
	Enqueue   Verb = "enqueue"    // a job type; the name of the job, or ""
	CancelJob Verb = "cancel_job" // likewise
	Start     Verb = "start"      // a workflow; the id of a run
	Cancel    Verb = "cancel"     // likewise
	Await     Verb = "await"      // likewise
	Signal    Verb = "signal"     // likewise, with the signal as the part
	Peek      Verb = "peek"       // a kind; the key of an entity
	Watch     Verb = "watch"      // likewise
	Follow    Verb = "follow"     // likewise, with a log as the part
	PageLog   Verb = "page_log"   // likewise
	Page      Verb = "page"       // a kind, with an index as the part; no key
)

// ID identifies an operation. A signal is declared without a workflow, so its Name is "".
type ID struct {
	Verb       Verb
	Name, Part string
}

// Operation is one thing that can be done with a declaration.
type Operation struct {
	ID
	// In is the type of the request's value, and Out that of the user's values in the result. Either may be nil.
	In, Out reflect.Type
	Run     func(context.Context, Request) (any, error)
}

// Request has the arguments of all operations.
type Request struct {
	Name, Key string
	// Value points to a value of [Operation.In]. For Page, it is a slice of Go values.
	Value  any
	Once   string
	Delay  time.Duration
	Urgent bool
	Cursor string
	Limit  int
	Newest bool
}

// RunFailure is the error of Await for a run that has failed, as opposed to a wait that has.
type RunFailure struct{ Err error }

// Error returns the text of the run's error.
func (e RunFailure) Error() string { return e.Err.Error() }

// Rows is a page of a log or an index.
type Rows[T any] struct {
	Rows []T
	Next string `etf:",nil"`
}

// Entry is place.Logged with nil for what is absent.
type Entry[T any] struct {
	Cursor   string
	Time     time.Time
	Entry    *T
	Replaces string `etf:",nil"`
	Deletes  string `etf:",nil"`
	ID       string
}

// Listed is a row of an index.
type Listed struct {
	Key   string
	State any
}

// Watched is the result of Watch.
type Watched struct {
	State any
	// Cursor is a digest of the stored state. Watch waits for a state that has another.
	Cursor string
}

func init() {
	typereg.Imply(reflect.TypeFor[Rows[Listed]]())
	typereg.Imply(reflect.TypeFor[Watched]())
}

// Object returns NAME, NAME/PART or PART.
func (id ID) Object() string {
	if id.Name == "" || id.Part == "" {
		return id.Name + id.Part
	}
	return id.Name + "/" + id.Part
}
