// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/friend"
)

// Throw is an error that reaches the caller as Erlang's throw(Value): rpc:call gives the value itself.
func Throw(value any) error { return &thrown{value} } //lint:any a term

// Exit is an error that reaches the caller as Erlang's exit(Reason). For any term take a *banyan.TermError.
func Exit(reason error) error { return &exited{reason} }

// BadArg is the error badarg for an argument, counted from 1, that has the right type and yet cannot be used: Erlang's
// error(badarg), with the text where OTP's own functions have theirs.
func BadArg(argument int, text string) error { return &badArg{argument, text} }

type thrown struct{ value any }

func (e *thrown) Error() string { return "throw: " + brief(e.value) }

type exited struct{ reason error }

func (e *exited) Error() string { return fmt.Sprintf("exit: %v", e.reason) }
func (e *exited) Unwrap() error { return e.reason }

type badArg struct {
	argument int
	text     string
}

func (e *badArg) Error() string { return fmt.Sprintf("argument %d: %s", e.argument, e.text) }

// misfit is the badarg of an argument that does not fit its Go type.
func misfit(argument int, want string, got any, err error) error {
	text := fmt.Sprintf("want %s, got %s", want, brief(got))
	if e := (*etf.Error)(nil); errors.As(err, &e) {
		if path := inTerm.ReplaceAllString(e.Path, "banyan.$1"); path != "" && path != want { // it is a part that does not fit
			text += fmt.Sprintf(" (%s: %s)", path, e.Reason)
		}
	}
	return &badArg{argument, text}
}

// outcome is how a function ended, in Erlang's words.
type outcome struct {
	class  Class  // "" if it returned
	value  any    // what it returned or threw, or the reason
	stack  any    // of an error
	system bool   // the reason is one of erpc itself: {erpc, R}
	leaves []byte // of the error, for a caller that takes them: see errclass.OfReason
}

const (
	returned Class = ""

	errorAtom   etf.Atom = "error"
	returnAtom  etf.Atom = "return"
	erpcAtom    etf.Atom = "erpc"
	undefAtom   etf.Atom = "undef"
	badargAtom  etf.Atom = "badarg"
	badrpcAtom  etf.Atom = "badrpc"
	limitAtom   etf.Atom = "system_limit"
	exitMark    etf.Atom = "EXIT"
	errorInfo   etf.Atom = "error_info"
	causeAtom   etf.Atom = "cause"
	argumentKey etf.Atom = "argument"
)

func ofSystem(reason etf.Atom) outcome {
	return outcome{class: ClassError, value: reason, system: true}
}

// outcomeOf tells what a function's result and error are to the caller.
func (c *call) outcomeOf(v any, err error) outcome {
	k, args := c.req.key(), c.req.Args
	if err == nil {
		isolate := isolated
		if c.packs && c.req.Caller.Node == c.req.Self.Node().Name() {
			isolate = packedCopy
		} else if c.packs {
			isolate = packedResult
		}
		t, err := isolate(v)
		if err == nil {
			return outcome{value: t}
		}
		return failed(k, args, fmt.Errorf("the result of %v cannot be sent: %w", k, err))
	}
	o := failed(k, args, err)
	if c.packs && o.class != ClassThrow {
		o.leaves = errclass.OfReason(err)
	}
	t, bad := isolated(o.value)
	if bad != nil {
		return failed(k, args, errors.New(err.Error()))
	}
	o.value = t
	return o
}

func failed(k key, args []any, err error) outcome {
	for { // what calls put around an error goes no further: the caller has one of its own
		op, ok := err.(*banyan.OpError)
		if !ok {
			break
		}
		err = op.Err
	}
	var throw *thrown
	var exit *exited
	var bad *badArg
	switch e := err.(type) {
	case *Error:
		if !e.Signal {
			return outcome{class: e.Class, value: e.Reason, stack: e.stackTerm()}
		}
	case *banyan.UndefinedError:
		return undefined(key{e.Module, e.Function, len(e.Args)}, e.Args)
	}
	switch {
	case errors.As(err, &throw):
		return outcome{class: ClassThrow, value: throw.value}
	case errors.As(err, &exit):
		return outcome{class: ClassExit, value: friend.Of[dist.Transport]().ReasonTerm(friend.Of[banyan.Node]().Nested(exit.reason))}
	case errors.As(err, &bad):
		info := etf.Map{{Key: argumentKey, Value: bad.argument}, {Key: causeAtom, Value: []byte(bad.Error())}}
		return outcome{class: ClassError, value: badargAtom,
			stack: etf.List{etf.Tuple{k.module, k.function, termsFor(args), etf.List{etf.Tuple{errorInfo, info}}}}}
	}
	err = friend.Of[banyan.Node]().Nested(err)
	return outcome{class: ClassError, value: friend.Of[dist.Transport]().ReasonTerm(err), stack: etf.List{etf.Tuple{k.module, k.function, k.arity, locationOf(err)}}}
}

// undefined is Erlang's undef: the stack entry holds the arguments.
func undefined(k key, args []any) outcome {
	return outcome{class: ClassError, value: undefAtom, stack: etf.List{etf.Tuple{k.module, k.function, termsFor(args), etf.List{}}}}
}

// isolated makes a term of a value, sharing nothing with it.
func isolated(v any) (any, error) {
	switch v := v.(type) {
	case int, banyan.PID, banyan.Reference:
		return v, nil
	case float64:
		if v-v == 0 { // neither infinite nor NaN, which are no terms
			return v, nil
		}
	case etf.Atom:
		if len(v) <= 255 { // longer ones may be none
			return v, nil
		}
	case bool:
		if v {
			return etf.Atom("true"), nil
		}
		return etf.Atom("false"), nil
	case string:
		return []byte(v), nil
	case OK:
		return etf.Atom("ok"), nil
	}
	return etf.TermOf(v)
}

// answer is the exit reason with which erpc's processes answer.
func (o outcome) answer(res any) error {
	t := etf.Tuple{res, etf.Atom(o.class), o.value}
	switch {
	case o.class == returned:
		t[1] = returnAtom
	case o.system:
		t[2] = etf.Tuple{erpcAtom, o.value}
	case o.class == ClassError:
		t = append(t, o.stack)
	}
	if o.leaves != nil {
		t = append(t, o.leaves)
	}
	return &banyan.TermError{Term: t, Answer: true}
}

// exit is the exit reason of a process that was spawned to run the function, as Erlang has it. What it returned is lost.
func (o outcome) exit() error {
	switch {
	case o.class == returned:
		return nil
	case o.class == ClassExit:
		return &banyan.TermError{Term: o.value, Answer: true}
	case o.system:
		return &banyan.TermError{Term: o.value}
	}
	stack := o.stack
	if stack == nil {
		stack = etf.List{}
	}
	if o.class == ClassThrow {
		return &banyan.TermError{Term: etf.Tuple{etf.Tuple{etf.Atom("nocatch"), o.value}, stack}}
	}
	return &banyan.TermError{Term: etf.Tuple{o.value, stack}}
}

// reply is what the rex server answers, and with it rpc:call of old.
func (o outcome) reply() any {
	switch {
	case o.class == returned || o.class == ClassThrow:
		return o.value
	case o.system:
		return etf.Tuple{badrpcAtom, o.value}
	}
	reason := o.value
	if o.class != ClassExit {
		reason = etf.Tuple{o.value, o.stack}
	}
	if o.leaves != nil {
		return etf.Tuple{badrpcAtom, etf.Tuple{exitMark, reason, o.leaves}}
	}
	return etf.Tuple{badrpcAtom, etf.Tuple{exitMark, reason}}
}
