// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/placehook"
)

// Scenario is everything that one run does. Generate derives it from a seed, Shrink removes parts of it, and its JSON
// form is a regression test.
type Scenario struct {
	// Seed decides latencies, and what a crash leaves on a disk.
	Seed  uint64 `json:"seed"`
	Nodes int    `json:"nodes"`
	// Engine stores everything in package memengine, as a service on PostgreSQL does, and not in the built-in database.
	Engine bool `json:"engine,omitempty"`
	// Alarms runs the monitor of a service on each node, which costs CPU time.
	Alarms bool `json:"alarms,omitempty"`
	// AbsentReads adds an observer that reads keys around their first write.
	AbsentReads bool `json:"absent_reads,omitempty"`
	// Devices adds the observers of a saved state machine and of two registries.
	Devices bool `json:"devices,omitempty"`
	// Shifts adds a table that a roster follows.
	Shifts bool `json:"shifts,omitempty"`
	// Members adds an observer of entities whose constructor adds work.
	Members bool `json:"members,omitempty"`
	// Carries declares a context value and an interceptor, with which messages take other paths.
	Carries  bool      `json:"carries,omitempty"`
	Settings []Setting `json:"settings,omitempty"`
	// Limits lowers those limits that no option changes.
	Limits placehook.Limits `json:"limits,omitzero"`
	// First is the build that all nodes begin with. A deploy has its own.
	First Build  `json:"first,omitzero"`
	Steps []Step `json:"steps"`
	// Age is the idle time that passes after the checks, so that entities, receipts, entries and runs expire.
	Age Duration `json:"age,omitempty"`
	// Purge, unless it is 0, deletes all entities in the end. It is the time that passes before the rows are checked.
	Purge Duration `json:"purge,omitempty"`
}

// Step is a program or an action, and when it begins. Steps overlap.
type Step struct {
	At      Duration `json:"at"`
	Node    int      `json:"node,omitempty"` // that the client asks, or that the action applies to
	Program *Op      `json:"program,omitempty"`
	Action  *Action  `json:"action,omitempty"`
}

// Build is a release of the simulated service.
type Build struct {
	Shape Shape `json:"shape,omitempty"`
	// Without lists the declarations that it lacks: an index, the consumer, the cron job, a job type or a workflow.
	Without []string `json:"without,omitempty"`
	// Renamed gives the unique index another name, and Revised gives workflows their steps with the flag "revised".
	Renamed bool `json:"renamed,omitempty"`
	Revised bool `json:"revised,omitempty"`
	// Reindexed changes the function of an index, and Retired replaces a kind. The first build is not Retired.
	Reindexed bool `json:"reindexed,omitempty"`
	Retired   bool `json:"retired,omitempty"`
}

// Shape selects the fields of states, messages and log entries.
type Shape string

// The shapes. Wider can run alongside either of the others, by the recipes of docs/state.md.
const (
	Original Shape = ""
	Wider    Shape = "wider"   // has further fields
	Retyped  Shape = "retyped" // also stores an amount under another name and type
)

// Setting is an option of a declaration: the function Option of package place or workflow, with its arguments.
type Setting struct {
	On     string   `json:"on"`
	Option string   `json:"option"`
	N      int      `json:"n,omitempty"`
	D      Duration `json:"d,omitempty"`
}

// Op is one effect of a program, and what its receiver does.
type Op struct {
	ID int  `json:"id"`
	Do Verb `json:"do"`
	// To is a process such as "account/k1", a job type, a workflow, or the run "order/17" that the op 17 starts.
	To    string `json:"to,omitempty"`
	Via   Via    `json:"via,omitempty"`
	Flags []Flag `json:"flags,omitempty"`
	// Value is the number of a name, a signal, a seat or an item.
	Value int `json:"value,omitempty"`
	// Times repeats the effect. Wait is a delay, an interval, the length of a sleep or the timeout of an await.
	Times int      `json:"times,omitempty"`
	Wait  Duration `json:"wait,omitempty"`

	// Takes is how long each execution works. Outcomes are the results of the first executions; later ones succeed.
	Takes    Duration  `json:"takes,omitempty"`
	Outcomes []Outcome `json:"outcomes,omitempty"`
	Body     []*Op     `json:"body,omitempty"`
	// Marks are inside the mark of the outcome, the outermost first. Wrap is the mark that the caller adds to the error
	// of a call. Each is Temporary, Progress, NotNow or Permanent.
	Marks []Outcome `json:"marks,omitempty"`
	Wrap  Outcome   `json:"wrap,omitempty"`
	// Else runs in the caller if a call is refused, or a step is Caught. Undo reverses a step of a workflow.
	Else []*Op `json:"else,omitempty"`
	Undo *Op   `json:"undo,omitempty"`
}

// Verb is what an Op does.
type Verb string

// Effects of clients, turns and jobs.
const (
	Call    Verb = "call"
	Cast    Verb = "cast"
	Post    Verb = "post"
	Enqueue Verb = "enqueue"
	Erase   Verb = "erase"  // Kind.Delete
	Revoke  Verb = "revoke" // cancels by name
	Start   Verb = "start"
	Signal  Verb = "signal"
	Cancel  Verb = "cancel" // a run
)

// Effects of turns only.
const (
	Remind Verb = "remind"
	Timer  Verb = "timer" // banyan.CastAfter
	Append Verb = "append"
	Edit   Verb = "edit"   // replaces the entry whose cursor the state has, or with the Value 0 deletes it
	Claim  Verb = "claim"  // takes a unique value, or gives it up with 0
	Put    Verb = "put"    // changes the place.Map
	Delete Verb = "delete" // place.Delete
)

// Answer is the reply of a job, which its sender handles. It is in the body of an Enqueue.
const Answer Verb = "answer"

// Operations of workflows. They also use Call.
const (
	Activity Verb = "step"
	Sleep    Verb = "sleep"
	Await    Verb = "await"
	Select   Verb = "select" // waits for the signal Value and the next one
	Child    Verb = "child"
	Parallel Verb = "parallel" // its body has branches
	Branch   Verb = "branch"
	Continue Verb = "continue" // ends a function; its body is the next call
	Cleanup  Verb = "cleanup"  // ends a function; its body runs under WithoutCancel, also after an error
	Fail     Verb = "fail"     // the function returns an error
	Crash    Verb = "crash"    // the function panics, in every build
)

// Via is the context with which a handler causes an effect.
type Via string

// The contexts.
const (
	ViaSelf      Via = ""
	ViaContext   Via = "self.Context"
	ViaGoroutine Via = "goroutine"
	ViaTask      Via = "task"
)

// Flag changes an Op.
type Flag string

// The flags.
const (
	Once       Flag = "once"       // it has an idempotency key; a client then retries through other nodes
	Dialed     Flag = "dialed"     // the client is not a member of the cluster
	ByRef      Flag = "by-ref"     // the caller resolves the destination first
	Routed     Flag = "routed"     // likewise, and calls through a router
	Gathered   Flag = "gathered"   // likewise, with CallAll
	Stateful   Flag = "stateful"   // the message depends on the caller's state
	Deferred   Flag = "deferred"   // the body runs in self.Go, which gives the reply
	ReadOnly   Flag = "read-only"  // the turn changes nothing
	Idempotent Flag = "idempotent" // the message says that it may be resent
	SlowReply  Flag = "slow-reply" // Takes applies to the marshaler of the reply
	SlowStart  Flag = "slow-start" // Takes applies to the constructor
	Scattered  Flag = "scattered"  // each of the Times goes to a key of its own, all at once
	InTx       Flag = "in-tx"      // PostTx
	IfExists   Flag = "if-exists"  // the message does not create its receiver
	Located    Flag = "located"    // KeyLog.Add; the state keeps the cursor
	Named      Flag = "named"
	Urgent     Flag = "urgent"
	Large      Flag = "large"     // the message has 200 KiB
	Every      Flag = "every"     // the reminder repeats at an interval, until it has fired Times
	Cron       Flag = "cron"      // likewise, each minute
	Always     Flag = "always"    // the last outcome repeats until the operator fixes the program
	Hasty      Flag = "hasty"     // the step has two attempts of three seconds
	Brief      Flag = "brief"     // the step is retried for five seconds
	Revised    Flag = "revised"   // the step is only in builds that are Revised
	Caught     Flag = "caught"    // the workflow function continues after the error of the step
	Novel      Flag = "novel"     // builds of the Original shape neither send nor know the message
	Natural    Flag = "natural"   // it has an idempotency key that does not contain the id of the job or step
	PassedOn   Flag = "passed-on" // the caller returns even a refusal, until the operator fixes the program
	Declared   Flag = "declared"  // the error wraps one of service.Error
	Network    Flag = "network"   // the error wraps that of a connection
	Joined     Flag = "joined"    // the marks of the error are on separate branches of errors.Join
	Expiring   Flag = "expiring"  // the step has a deadline of seven seconds
	Unordered  Flag = "unordered" // the job or step reverses its body each time that it has got to the end
	Stoppable  Flag = "stoppable" // a cancellation interrupts the step
	Counted    Flag = "counted"   // the step counts toward the shared limit, if its workflow has that setting
)

// The flags for transactions.
const (
	Transacted Flag = "transacted"  // the work gets the context of a transaction, which also writes a row
	Contended  Flag = "contended"   // its function runs three times, because of conflicts
	RolledBack Flag = "rolled-back" // its function returns an error
)

// Outcome is how an execution ends.
type Outcome string

// The outcomes. A job or a step has charged the provider if it ends in one of the first seven, or if the chain of its
// error leaves doubt.
const (
	Success   Outcome = "success"
	Temporary Outcome = "temporary"
	Progress  Outcome = "progress"
	Offline   Outcome = "offline" // registry.ErrOffline
	Timeout   Outcome = "timeout" // it waits until its context is done
	Hang      Outcome = "hang"    // it ignores its context, and returns only when its node is gone, or all work has ended
	Death     Outcome = "death"   // it kills its node
	Refusal   Outcome = "refusal"
	NotNow    Outcome = "not-now"
	Unmarked  Outcome = "unmarked" // an error with only the Marks of its op; not for calls
	Permanent Outcome = "permanent"
	Panic     Outcome = "panic"
	Postpone  Outcome = "postpone" // only in a state machine
)

// Action is a fault, or a command of the operator.
type Action struct {
	Do string `json:"do"` // a key of faults or commands
	// On is a declaration or a process, and N a second node or the number of a variant.
	On    string   `json:"on,omitempty"`
	N     int      `json:"n,omitempty"`
	For   Duration `json:"for,omitempty"`
	Build Build    `json:"build,omitzero"`
}

// Duration is a time.Duration that is stored as text.
type Duration time.Duration

const (
	millisecond = Duration(time.Millisecond)
	second      = Duration(time.Second)
	minute      = Duration(time.Minute)
	hour        = Duration(time.Hour)
	never       = 100 * 365 * 24 * hour
)

func (d Duration) std() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return d.std().String() }

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

func (o *Op) has(f Flag) bool { return slices.Contains(o.Flags, f) }

// hasUndoFunc reports whether a step has an Undo, which runs whatever the outcome, and not an UndoCall.
func (o *Op) hasUndoFunc() bool { return o.Undo != nil && o.Undo.Do == Activity }

// needsNoOutcome reports whether a step may end in doubt, because its undo reverses whatever has happened.
func (o *Op) needsNoOutcome() bool { return o.Do == Activity && o.hasUndoFunc() }

func (o *Op) keyed() bool { return o.has(Once) || o.has(Natural) }

func (o *Op) times() int { return max(o.Times, 1) }

func (o *Op) repeats() bool { return o.has(Every) || o.has(Cron) }

// optional reports whether some builds lack the op.
func (o *Op) optional() bool { return o.has(Revised) || o.has(Novel) }

// resolves reports whether a call goes to a reference. That is to one activation, which may stop at any time.
func (o *Op) resolves() bool { return o.has(ByRef) || o.has(Routed) || o.has(Gathered) }

// all yields o and every op below it, parents first.
func (o *Op) all() iter.Seq[*Op] {
	return func(yield func(*Op) bool) { o.walk(yield) }
}

func (o *Op) walk(yield func(*Op) bool) bool {
	if o == nil {
		return true
	}
	if !yield(o) {
		return false
	}
	for _, below := range slices.Concat(o.Body, o.Else) {
		if !below.walk(yield) {
			return false
		}
	}
	return o.Undo.walk(yield)
}

// ops yields the ops of all programs.
func (s *Scenario) ops() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		for _, step := range s.Steps {
			if !step.Program.walk(yield) {
				return
			}
		}
	}
}

func (s *Scenario) actions() iter.Seq[*Action] {
	return func(yield func(*Action) bool) {
		for _, step := range s.Steps {
			if step.Action != nil && !yield(step.Action) {
				return
			}
		}
	}
}

func (s *Scenario) does(action string) bool {
	for a := range s.actions() {
		if a.Do == action {
			return true
		}
	}
	return false
}

// Programs returns the number of programs.
func (s *Scenario) Programs() (n int) {
	for _, step := range s.Steps {
		if step.Program != nil {
			n++
		}
	}
	return n
}

func (s *Scenario) setting(on, option string) (Setting, bool) {
	i := slices.IndexFunc(s.Settings, func(s Setting) bool { return s.On == on && s.Option == option })
	if i < 0 {
		return Setting{}, false
	}
	return s.Settings[i], true
}

func (s *Scenario) sets(on string, anyOf ...string) bool {
	return slices.ContainsFunc(s.Settings, func(s Setting) bool { return s.On == on && slices.Contains(anyOf, s.Option) })
}

// splitAddress splits "account/k1" into a declaration and a key.
func splitAddress(address string) (declaration, key string) {
	declaration, key, _ = strings.Cut(address, "/")
	return declaration, key
}

func declarationOf(address string) string {
	declaration, _ := splitAddress(address)
	return declaration
}

// JSON returns the stored form, which has one step on each line.
func (s *Scenario) JSON() []byte {
	data := must(json.Marshal(s))
	data = bytes.ReplaceAll(data, []byte(`{"at":`), []byte("\n"+`{"at":`))
	return append(data, '\n')
}

func (s *Scenario) clone() *Scenario {
	return must(parseScenario(s.JSON()))
}

// ReadScenario reads a file with the result of Scenario.JSON.
func ReadScenario(path string) (*Scenario, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	s, err := parseScenario(data)
	if err == nil {
		err = s.validate()
	}
	if err != nil {
		return nil, fmt.Errorf("scenario %s: %w", path, err)
	}
	return s, nil
}

func parseScenario(data []byte) (*Scenario, error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	s := &Scenario{}
	return s, decoder.Decode(s)
}

// must is for errors that only a mistake in this package can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
