// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/readmostly"
	"github.com/banyan-go/banyan/internal/typereg"
)

// wireName is how a message type is known on the wire.
type wireName struct {
	tag    Atom // "": a map with __struct__
	strct  string
	fields int
}

// wire is the program's registry for messages, constructors and errors that cross the wire. It is filled at start-up, by
// the Register functions, and only grows.
var wire struct {
	// Looked up for each message from another node. Written with mu held.
	tagged  readmostly.Map[tagKey, *record]
	structs readmostly.Map[structKey, *record]
	// interfaces has the server types of the keys that are interfaces. It is replaced, and never changed.
	interfaces atomic.Pointer[[]reflect.Type]

	registrations atomic.Uint64 // of messages and types; see wireCheck

	mu     sync.RWMutex
	spawns map[Atom]*constructor
	codes  map[string]error
	errs   []codedError
}

// tagKey is where a tag is looked up: per server type, call or cast, and number of fields.
type tagKey struct {
	server reflect.Type
	kind   recordKind
	tag    Atom
	fields int
}

type structKey struct {
	server reflect.Type
	kind   recordKind
	name   string
}

type codedError struct {
	code string
	err  error
}

// constructor is what RegisterSpawn made known. args of start is a pointer to what it takes, nil if that is nothing.
type constructor struct {
	args  *spawnArgs
	start func(by Spawner, args any, opts []SpawnOption) (PID, error)
}

func wireInterfaces() []reflect.Type {
	if list := wire.interfaces.Load(); list != nil {
		return *list
	}
	return nil
}

// RegisterCall lets a call cross nodes, together with every type that the message and its reply contain. The server and the
// reply are found in its Call method.
//
//	func init() {
//		banyan.RegisterCall[Bid]("%bid") // func (Bid) Call(a *Auction, self *banyan.Self) (Price, error)
//	}
//
// The name selects the form on the wire:
//
//	"%bid"       a map with '__struct__' => bid; it can gain fields in a rolling update. Use this between Go nodes.
//	"%Shop.Bid"  the same, as Elixir's struct %Shop.Bid{}
//	""           the same, named after the Go package and type, which then must not be renamed
//	"bid"        the Erlang tuple {bid, Fields...}, or the atom bid without fields; it cannot gain a field
//
// A struct in the message or the reply travels as a map of its fields and can gain fields too, unless [RegisterType] gives
// it another form. A struct with unexported fields, such as netip.Addr, travels by its text, binary or JSON marshalers.
// A generated protobuf message travels in protobuf's format. Declared types in interfaces need RegisterType.
//
// It panics when two types of one server have the same name (tuples: and number of fields); call it at start-up.
// A field that cannot be encoded, such as an unexported one, fails each call to another node or to a placed
// process.
// Values in interfaces are checked only when they cross nodes.
//
// A build refuses a message in which a field seems renamed: a call fails with [ErrNotUnderstood], a reply with
// [ErrReplyLost], and a cast is logged and dropped. To detect the rename of a field with omitempty, the sender needs
// that tag in the same struct, and protocol version 10.
func RegisterCall[Q Query[S, R], S, R any](name string) {
	register(callRecord[S, R, Q](), name)
}

// RegisterCast is RegisterCall for a note.
func RegisterCast[M Note[S], S any](name string) {
	register(castRecord[S, M](), name)
}

// RegisterType makes a plain struct known to the wire: it may then stand in messages. Its name as for RegisterCall;
// without one it is a map with __struct__. Besides, "{}" makes it a tuple without a name, "#{}" a map, "[]" a keyword list.
// Structs in its fields need no registration of their own, and T needs none if a registered message or its reply contains it.
// The fields take tags, see package etf and docs/wire.md.
//
// An interface in a saved state stores its content under this name. For that, T may also be a declared type that is
// not a struct; its term is the same as without the call.
func RegisterType[T any](name ...string) { registerType((*T)(nil), name) }

func registerType(nilPointer any, name []string) {
	t := reflect.TypeOf(nilPointer).Elem()
	if len(name) > 1 {
		panic(fmt.Sprintf("banyan: RegisterType[%v]: want at most one name, got %q", t, name))
	}
	n := ""
	if len(name) == 1 {
		n = name[0]
	}
	if typereg.RegisterStored(t, n) {
		return
	}
	if err := typereg.Register(t, n); err != nil {
		panic("banyan: " + err.Error())
	}
	typereg.Imply(t)
	wire.registrations.Add(1)
}

func register(r *record, name string) {
	t := r.msg.typ
	if r.err != nil {
		panic("banyan: register " + t.String() + ": " + r.err.Error())
	}
	if t.Kind() != reflect.Struct {
		panic(fmt.Sprintf("banyan: register %v: a message for the wire must be a struct", t))
	}
	if err := typereg.RegisterMessage(t, name); err != nil {
		panic("banyan: " + err.Error())
	}
	wireTag, form, _ := typereg.Name(t)
	if form != typereg.Record && form != typereg.Struct {
		panic(fmt.Sprintf("banyan: register %v: invalid message name %q: the name is empty", t, name))
	}
	typereg.Imply(t)
	typereg.NameOneofs(t)
	if r.kind == kindCall {
		typereg.Imply(r.reply.typ)
		typereg.NameOneofs(r.reply.typ)
	}
	defer wire.registrations.Add(1)
	w := &wireName{fields: typereg.Fields(t)}
	wire.mu.Lock()
	defer wire.mu.Unlock()
	if known := wireInterfaces(); r.server.Kind() == reflect.Interface && !slices.Contains(known, r.server) {
		wire.interfaces.Store(new(append(slices.Clip(known), r.server)))
	}
	if form == typereg.Struct {
		w.strct = wireTag
		key := structKey{r.server, r.kind, w.strct}
		if old, ok := wire.structs.Load(key); ok && old != r {
			panic(fmt.Sprintf("banyan: register %v: %s has %v for %s already", t, r.server, old.msg.typ, w.strct))
		}
		r.wire.Store(w) // first: who finds the record by its name reads this
		wire.structs.Store(key, r)
	} else {
		w.tag = Atom(wireTag)
		key := tagKey{r.server, r.kind, w.tag, w.fields}
		if old, ok := wire.tagged.Load(key); ok && old != r {
			panic(fmt.Sprintf("banyan: register %v: %s has %v for %s/%d already", t, r.server, old.msg.typ, name, w.fields))
		}
		r.wire.Store(w)
		wire.tagged.Store(key, r)
	}
}

// RegisterSpawn lets other nodes start a server: SpawnAt by this name, Erlang by spawn(Node, banyan, name, []).
func RegisterSpawn[S any](name string, start func(context.Context, *Self) (S, error)) {
	registerSpawn(name, &constructor{start: func(by Spawner, _ any, opts []SpawnOption) (PID, error) {
		ref, err := Spawn(by, start, opts...)
		return ref.PID(), err
	}})
}

func registerSpawn(name string, c *constructor) {
	wire.mu.Lock()
	defer wire.mu.Unlock()
	if wire.spawns[Atom(name)] != nil {
		panic("banyan: RegisterSpawn: " + name + " is registered already")
	}
	if wire.spawns == nil {
		wire.spawns = map[Atom]*constructor{}
	}
	wire.spawns[Atom(name)] = c
}

func spawnable(name Atom) *constructor {
	wire.mu.RLock()
	defer wire.mu.RUnlock()
	return wire.spawns[name]
}

// RegisterError gives an error a code, by which errors.Is finds it on other nodes and in storage. It panics if either
// is taken.
//
// Without a code, an error matches by its type, text and fields. Register it if these may change, if another error has
// the same ones, if only the method Is of another error refers to it, or if Erlang needs to match it.
func RegisterError(code string, err error) {
	wire.mu.Lock()
	defer wire.mu.Unlock()
	if old, ok := wire.codes[code]; ok {
		if old == err {
			return
		}
		panic(fmt.Sprintf("banyan: RegisterError: code %s is %v already", code, old))
	}
	if wire.codes == nil {
		wire.codes = map[string]error{}
	}
	wire.codes[code] = err
	wire.errs = append(wire.errs, codedError{code, err})
}

// builtin are the codes of the errors above that a call can end with on another node.
var builtin = []codedError{
	{"banyan.mailbox_full", ErrMailboxFull}, {"banyan.node_busy", ErrNodeBusy}, {"banyan.call_cycle", ErrCallCycle},
	{"banyan.not_understood", ErrNotUnderstood}, {"banyan.not_delivered", ErrNotDelivered},
	{"banyan.name_taken", ErrNameTaken}, {"banyan.not_registered", ErrNotRegistered},
	{"banyan.node_stopped", ErrNodeStopped}, {"banyan.calling_self", ErrCallingSelf},
	{"banyan.wrong_ticket", ErrWrongTicket}, {"banyan.goexit", ErrGoexit}, {"timeout", ErrTimeout},
	{"noproc", ErrNoProcess}, {"noconnection", ErrNoConnection}, {"killed", ErrKilled}, {"shutdown", ErrShutdown},
	{"normal", ErrNormal}, {"banyan.died", ErrDied}, {"badarg", ErrBadArgument},
	{"banyan.reply_lost", ErrReplyLost},
	{"banyan.undelivered.noproc", undelivered(ErrNoProcess)}, {"banyan.undelivered.mailbox_full", undelivered(ErrMailboxFull)},
	{"banyan.undelivered.node_busy", undelivered(ErrNodeBusy)},
	{"banyan.undelivered.not_understood", undelivered(ErrNotUnderstood)},
	{"banyan.undelivered.node_stopped", undelivered(ErrNodeStopped)},
}

// ErrorCode finds the code of a registered error. exact: err is the registered one itself, without more text. An error whose own
// methods panic, or that wraps itself, has none.
func ErrorCode(err error) (code string, exact, ok bool) {
	for _, c := range builtin {
		if err == c.err {
			return c.code, true, true
		}
	}
	if guard.Call(func() { code, exact, ok = codeOf(finite(err), registeredErrors()) }) != nil {
		return "", false, false
	}
	return code, exact, ok
}

func registeredErrors() []codedError {
	wire.mu.RLock()
	defer wire.mu.RUnlock()
	return wire.errs // it only grows
}

func codeOf(err error, errs []codedError) (code string, exact, ok bool) {
	for _, c := range errs {
		if err == c.err {
			return c.code, true, true
		}
	}
	for _, c := range errs {
		if errors.Is(err, c.err) {
			return c.code, false, true
		}
	}
	for _, c := range builtin {
		if errors.Is(err, c.err) {
			return c.code, false, true
		}
	}
	return "", false, false
}

// ErrorByCode finds a registered error.
func ErrorByCode(code string) (error, bool) {
	for _, c := range builtin {
		if c.code == code {
			return c.err, true
		}
	}
	wire.mu.RLock()
	defer wire.mu.RUnlock()
	err, ok := wire.codes[code]
	return err, ok
}
