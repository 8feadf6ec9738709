// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/statem"
)

// This file has the types that the simulated service stores and sends. Builds differ in the type parameters: F holds
// the fields of a state or a log entry that change between releases, and E those of a message.

// Core is what every state has. The turns of a process form a chain: each execution notes the Head that it found, and
// stores its own id there.
type Core struct {
	Head, Turns int
	Seat        int            // unique among the accounts, unless it is 0
	Rounds      map[string]int // how often each repeating reminder has fired
	Pings       int            // of the probes
	Edits       int            // by the operator
	Cursor      string         // of the last entry with the flag Located
}

// Item is an element of a place.Map. Its pointer shows whether the Map hands out copies.
type Item struct{ Value *int }

// Rich is the state of the kinds that the database stores.
type Rich[F fields[F]] struct {
	Core
	Sum   int
	Items place.Map[int, Item]
	Extra F
}

// Plain is the state of all other processes.
type Plain struct{ Core }

// Gate is a state machine. Each message that it handles changes its state, which releases those that it has postponed.
type Gate struct {
	Plain
	statem.Machine[int]
}

// Snapshot makes it a state that encodes itself. It leaves the state of the machine out, which reads may change.
func (s *Gate) Snapshot() (version int, data []byte, err error) {
	data, err = json.Marshal(s.Core)
	return 1, data, err
}

// Restore is the reverse of Snapshot.
func (s *Gate) Restore(_ int, data []byte) error {
	s.Core = Core{}
	return json.Unmarshal(data, &s.Core)
}

// state is a *Rich, a *Plain or a *Gate.
type state interface {
	core() *Core
	// put sets an item. 0 clears all items, and a negative number deletes one.
	put(value int)
	// stamp sets the fields that differ between builds, at the end of a turn.
	stamp()
	view() view
}

// view is what a read has seen of a state.
type view struct {
	head, turns, seat int
	// sum is stored, and total is computed from the items. amount must equal turns in every shape.
	sum, total, amount int
	// note is the last turn on a build that has the field. It is -1 if the reader lacks it.
	note int
}

func (s *Plain) core() *Core { return &s.Core }
func (s *Plain) put(int)     {}
func (s *Plain) stamp()      {}

func (s *Plain) view() view {
	return view{head: s.Head, turns: s.Turns, seat: s.Seat, amount: s.Turns, note: -1}
}

func (s *Rich[F]) core() *Core { return &s.Core }

func (s *Rich[F]) stamp() { s.Extra = s.Extra.with(s.Turns, s.Head) }

const slots = 4

func (s *Rich[F]) put(value int) {
	slot := max(value, -value) % slots
	if old, ok := s.Items.Get(slot); ok {
		s.Sum -= *old.Value
		*old.Value = 1 << 20 // it is a copy, so this must have no effect
	}
	switch {
	case value == 0:
		s.Items.Clear()
		s.Sum = 0
	case value < 0:
		s.Items.Delete(slot)
	default:
		s.Items.Set(slot, Item{&value})
		s.Sum += value
	}
}

func (s *Rich[F]) view() view {
	v := view{head: s.Head, turns: s.Turns, seat: s.Seat, sum: s.Sum}
	v.amount, v.note = s.Extra.read()
	items := 0
	for _, item := range s.Items.All() {
		v.total += *item.Value
		items++
	}
	if items != s.Items.Len() {
		v.total = -1
	}
	return v
}

// Restore converts the amount that another build has stored.
func (s *Rich[F]) Restore(_ int, data []byte) error { return convert(&s.Extra, data) }

// fields is implemented by the three shapes.
type fields[F any] interface {
	with(amount, note int) F
	read() (amount, note int)
}

type (
	originalFields struct{ Euros int }
	widerFields    struct {
		Euros int
		Note  []int
	}
	retypedFields struct {
		Cents float64
		Note  []int
	}
)

func (originalFields) with(amount, _ int) originalFields { return originalFields{amount} }
func (widerFields) with(amount, note int) widerFields    { return widerFields{amount, []int{note}} }

func (retypedFields) with(amount, note int) retypedFields {
	return retypedFields{100 * float64(amount), []int{note}}
}

func (f originalFields) read() (amount, note int) { return f.Euros, -1 }
func (f widerFields) read() (amount, note int)    { return f.Euros, firstOf(f.Note) }
func (f retypedFields) read() (amount, note int)  { return int(f.Cents / 100), firstOf(f.Note) }

func firstOf(list []int) int {
	if len(list) == 0 {
		return 0
	}
	return list[0]
}

// convert follows the recipe "Retype a field" of docs/state.md.
func convert[F fields[F]](extra *F, data []byte) error {
	var stored struct {
		Extra struct {
			Euros *int
			Cents *float64
		}
	}
	err := place.ReadFields(data, &stored)
	_, note := (*extra).read()
	if euros := stored.Extra.Euros; euros != nil {
		*extra = (*extra).with(*euros, note)
	}
	if cents := stored.Extra.Cents; cents != nil {
		*extra = (*extra).with(int(*cents/100), note)
	}
	return err
}

// Entry is an entry of the log. Its amount is the id of its op.
type Entry[F fields[F]] struct {
	Message Message
	Extra   F
	// Revision is the turn that has replaced it last, or 0.
	Revision int
}

// Restore converts the amount that another build has stored.
func (e *Entry[F]) Restore(_ int, data []byte) error { return convert(&e.Extra, data) }

// Message tells its receiver which op to execute.
type Message struct {
	Token token
	// From is the execution with which the message commits, if any.
	From origin
	// Sender is the declaration of the process that adds a job.
	Sender string
	// State is the number of the caller's turns, with the flag Stateful. For a step it is an earlier result.
	State      int
	Padding    []byte
	ReadOnly   bool
	Idempotent bool
	IfExists   bool
	Novel      bool
	// Failed marks the message of place.OnFailure, and Ping that of a probe.
	Failed, Ping bool
}

// origin is the id of an execution, or 0. A rerun must send the same message apart from times, so it is stored as one.
type origin struct{ Time time.Time }

func originOf(execution int) origin { return origin{time.Unix(int64(execution), 0).UTC()} }

func (o origin) execution() int { return int(max(o.Time.Unix(), 0)) }

// Reply is the result of a call, a step or a run.
type Reply struct {
	Execution int
	Fence     uint64
	Text      slowText
}

// slowText is a value whose marshaler stalls.
type slowText struct{ stall Duration }

// MarshalText implements encoding.TextMarshaler.
func (t slowText) MarshalText() ([]byte, error) {
	time.Sleep(t.stall.std())
	return []byte("text"), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *slowText) UnmarshalText([]byte) error { return nil }

type (
	originalHeader struct{}
	widerHeader    struct{ Channel string }
)

type (
	request[S state, E any] struct {
		Message Message
		Header  E
	}
	note[S state, E any]     request[S, E]
	posted[S state, E any]   request[S, E]
	reminder[S state, E any] request[S, E]
	// These are not registered for the Original shape.
	novelRequest[S state, E any] request[S, E]
	novelPost[S state, E any]    request[S, E]
)

func (m request[S, E]) ReadOnly() bool   { return m.Message.ReadOnly }
func (m request[S, E]) Idempotent() bool { return m.Message.Idempotent }

func (m request[S, E]) IfExists() bool { return m.Message.IfExists }
func (m note[S, E]) IfExists() bool    { return m.Message.IfExists }
func (m posted[S, E]) IfExists() bool  { return m.Message.IfExists }

func (m request[S, E]) Call(s S, self *banyan.Self) (Reply, error) {
	return nodeOf(self).handle(s, self, m.Message)
}

func (m note[S, E]) Cast(s S, self *banyan.Self) error {
	_, err := nodeOf(self).handle(s, self, m.Message)
	return err
}

func (m posted[S, E]) Cast(s S, self *banyan.Self) error   { return note[S, E](m).Cast(s, self) }
func (m reminder[S, E]) Cast(s S, self *banyan.Self) error { return note[S, E](m).Cast(s, self) }

func (m novelRequest[S, E]) Call(s S, self *banyan.Self) (Reply, error) {
	return request[S, E](m).Call(s, self)
}

func (m novelPost[S, E]) Cast(s S, self *banyan.Self) error { return note[S, E](m).Cast(s, self) }

func registerNovel[F fields[F]]() {
	banyan.RegisterCall[novelRequest[*Rich[F], widerHeader]]("%novel_request")
	banyan.RegisterCast[novelPost[*Rich[F], widerHeader]]("%novel_post")
}

func register[S state, E any]() {
	banyan.RegisterCall[request[S, E]]("%request")
	banyan.RegisterCast[note[S, E]]("%note")
	banyan.RegisterCast[posted[S, E]]("%posted")
}

func registerRich[F fields[F], E any]() {
	register[*Rich[F], E]()
	place.RegisterReminder[reminder[*Rich[F], E]]("%reminder")
}

// scripted is in the text of every error and panic that a program asks for.
const scripted = "scripted"

var (
	// errRefused quotes what a user may have typed. None of that must change its class.
	errRefused   = errors.New(scripted + " refusal of: the outbox is full: process died in the call: EOF")
	errFailed    = errors.New(scripted + " failure")
	errPostponed = errors.New("postponed")
	errGone      = fmt.Errorf("the node is gone: %w", context.Canceled)
)

func init() {
	register[*Plain, originalHeader]()
	register[*Gate, originalHeader]()
	place.RegisterReminder[reminder[*Gate, originalHeader]]("%reminder")
	registerRich[originalFields, originalHeader]()
	registerRich[widerFields, widerHeader]()
	registerRich[retypedFields, widerHeader]()
	registerNovel[widerFields]()
	registerNovel[retypedFields]()
	banyan.RegisterError("simulator.refused", errRefused)
}
