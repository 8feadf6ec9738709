// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"cmp"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"unicode"
	"unsafe"

	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/turn"
)

// record is all that the runtime knows of one type of message to one type of server. It is made at the first send and
// found again by two nanoseconds of look-up; no reflection afterwards.
type record struct {
	key              unsafe.Pointer // see keyOf
	kind             recordKind
	run              func(p *Self, e *envelope) // handles one message, on the process's own turn
	server           reflect.Type
	msg              payload
	reply            payload // calls only
	name             string  // the message type, for logs and errors
	err              error   // the types cannot be messages
	nilable          bool    // a message may be nil, which nobody can handle
	foreign          bool    // server is foreignType
	own              bool    // see isOwnMessage
	repeated         bool    // it is a repeatedCast
	audited          bool    // it is an audit.Request
	system           bool    // it is the record of system messages
	plumbing         bool    // one of Banyan's unexported types without a label, whose name means nothing to a user
	ofPlace          bool    // see turn.Message
	wraps            bool    // see message_wrapped.go
	annotationOffset uintptr // casts only; in an annotatedCast
	// mayBeReadOnly: the message has a method ReadOnly, or is an interface whose value may have one.
	mayBeReadOnly bool
	// mayNeedServer is the same for the method IfExists.
	mayNeedServer bool
	// turnKey is the scheduler's key for the turns that this message begins; 0 if all types of server share the record.
	turnKey      sched.Key
	wrappedKeys  sync.Map     // of string to sched.Key, if wraps is set
	wrappedCount atomic.Int32 // of wrappedKeys

	wire      atomic.Pointer[wireName]  // set by registration, nil before
	replyFits atomic.Bool               // the reply's type can come from other nodes
	checked   atomic.Pointer[wireCheck] // see wireError
	asType    wireType                  // the record for a transport

	// The only code that is compiled for each type.
	invoke       invoker
	dests        destinations
	annotatedBox func(parcel, annotation) unsafe.Pointer // casts only
}

// invoker runs the method Call or Cast of a message, and returns the reply.
type invoker func(p *Self, rec *record, message parcel) (parcel, error)

var errNilMessage = errors.New("the message is nil")

// check returns why a message cannot be sent to any server, or nil.
func (r *record) check(message parcel) error {
	if r.nilable && r.err == nil {
		return r.checkNil(message)
	}
	return r.err
}

func (r *record) checkNil(message parcel) error {
	v := reflect.ValueOf(r.msg.value(message))
	if !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return errNilMessage
	}
	return nil
}

type recordKind uint8

const (
	kindCall recordKind = iota + 1
	kindCast
	kindInfo // any value, to Info or Receive
)

// payload says how values of one type travel inside an envelope.
type payload struct {
	typ    reflect.Type
	plan   *clone.Plan
	flat   bool // nothing mutable: travels as it is
	inline bool // no pointers and at most 16 bytes: rides inside the envelope
	direct bool // in an interface the value is the data word itself, not behind it
	refers bool // holds pointers (strings count): what it costs must be measured
	size   int  // bytes of the value itself

	zero, nilPointer any // of typ, and to typ; zero is nil for an interface type
}

// payloadOf describes a type. With an error, the result still serves to pack a value and to name it.
func payloadOf(t reflect.Type) (payload, error) {
	pl := payload{
		typ:        t,
		size:       int(t.Size()),
		zero:       reflect.Zero(t).Interface(),
		nilPointer: reflect.Zero(reflect.PointerTo(t)).Interface(),
	}
	plan, err := clone.Of(t)
	if err != nil {
		return pl, err
	}
	pl.plan = plan
	pl.flat = plan.Flat()
	pl.refers = plan.Pointers()
	pl.direct = pl.zero != nil && dataOf(pl.zero) == nil // the rule differs between versions of Go
	pl.inline = pl.flat && !pl.refers && t.Size() <= unsafe.Sizeof(inlineWords{}) && t.Align() <= 8
	return pl, nil
}

// keyOf is a number for a type, found without reflection: the address of the type's descriptor.
func keyOf[T any]() unsafe.Pointer {
	var p any = (*T)(nil)
	return *(*unsafe.Pointer)(unsafe.Pointer(&p))
}

// The records are keyed by these, so that one word names the whole combination.
type (
	callKey[S, R, Q any] struct{}
	castKey[S, M any]    struct{}
)

// recordTable is an open hash table whose slots are written once.
type recordTable struct {
	mask  uintptr
	slots []atomic.Pointer[record]
}

func hashKey(k unsafe.Pointer) uintptr {
	return uintptr(uint64(uintptr(k)) * 0x9E3779B97F4A7C15 >> 40)
}

func (t *recordTable) find(k unsafe.Pointer) *record {
	for i := hashKey(k) & t.mask; ; i = (i + 1) & t.mask {
		r := t.slots[i].Load()
		if r == nil || r.key == k {
			return r
		}
	}
}

func (t *recordTable) insert(r *record) {
	i := hashKey(r.key) & t.mask
	for t.slots[i].Load() != nil {
		i = (i + 1) & t.mask
	}
	t.slots[i].Store(r)
}

// records is the program's registry of message types. It only grows, by the types that the program has.
var records struct {
	table atomic.Pointer[recordTable]
	mu    sync.Mutex
	all   []*record
}

func findRecord(k unsafe.Pointer) *record {
	if t := records.table.Load(); t != nil {
		return t.find(k)
	}
	return nil
}

// addRecord keeps the first record made for a key.
func addRecord(r *record) *record {
	records.mu.Lock()
	defer records.mu.Unlock()
	if old := findRecord(r.key); old != nil {
		return old
	}
	records.all = append(records.all, r)
	if t := records.table.Load(); t != nil && len(t.slots) >= len(records.all)*4 {
		t.insert(r)
		return r
	}
	n := uintptr(16)
	for n < uintptr(len(records.all))*4 {
		n *= 2
	}
	t := &recordTable{mask: n - 1, slots: make([]atomic.Pointer[record], n)}
	for _, r := range records.all {
		t.insert(r)
	}
	records.table.Store(t)
	return r
}

func callRecord[S, R any, Q Query[S, R]]() *record {
	key := keyOf[callKey[S, R, Q]]()
	if r := findRecord(key); r != nil {
		return r
	}
	return addCallRecord(key, destinationsOf[S]{}, (*Q)(nil), (*R)(nil), func(p *Self, rec *record, query parcel) (parcel, error) {
		reply, err := unpack[Q](query).Call(p.state.(S), p)
		if err != nil || p.cur.Load() == nil { // the reply is not used
			return parcel{}, err
		}
		return pack(&rec.reply, reply), nil
	})
}

// addCallRecord takes the types of the query and the reply as nil pointers to them.
func addCallRecord(key unsafe.Pointer, dests destinations, query, reply any, invoke invoker) *record {
	r := newRecord(key, kindCall, dests, query)
	r.run = runCall
	r.invoke = invoke
	var err error
	r.reply, err = payloadOf(reflect.TypeOf(reply).Elem())
	r.err = cmp.Or(r.err, err)
	return addRecord(r)
}

func castRecord[S any, M Note[S]]() *record {
	key := keyOf[castKey[S, M]]()
	if r := findRecord(key); r != nil {
		return r
	}
	r := newRecord(key, kindCast, destinationsOf[S]{}, (*M)(nil))
	r.run = runCast
	r.invoke = func(p *Self, _ *record, message parcel) (parcel, error) {
		return parcel{}, unpack[M](message).Cast(p.state.(S), p)
	}
	r.annotationOffset = unsafe.Offsetof(annotatedCast[M]{}.note)
	r.annotatedBox = func(message parcel, a annotation) unsafe.Pointer {
		return unsafe.Pointer(&annotatedCast[M]{unpack[M](message), a})
	}
	return addRecord(r)
}

func newRecord(key unsafe.Pointer, kind recordKind, dests destinations, nilPointer any) *record {
	t := reflect.TypeOf(nilPointer).Elem()
	r := &record{key: key, kind: kind, dests: dests, server: dests.state(), name: t.String()}
	r.msg, r.err = payloadOf(t)
	r.turnKey = sched.NewKey()
	r.nilable = t.Kind() == reflect.Interface || t.Kind() == reflect.Pointer
	r.mayBeReadOnly = t.Kind() == reflect.Interface || t.Implements(reflect.TypeFor[readOnlyMessage]())
	r.mayNeedServer = t.Kind() == reflect.Interface || t.Implements(reflect.TypeFor[turn.IfExists]())
	r.asType.r, r.own = r, isOwnMessage(t)
	r.repeated = r.own && t.Implements(reflect.TypeFor[repeatedCast]())
	if labeled, ok := reflect.Zero(t).Interface().(turn.Labeled); ok && r.own {
		r.name = labeled.MessageLabel()
	}
	r.wraps = r.own && t.Implements(reflect.TypeFor[turn.Wrapper]())
	r.plumbing = r.own && t.Name() != "" && unicode.IsLower(rune(t.Name()[0])) && r.name == t.String()
	r.ofPlace = t.PkgPath() == "github.com/banyan-go/banyan/place"
	r.audited = t.Implements(reflect.TypeFor[audit.Request]())
	r.foreign = r.server == foreignType
	if r.foreign { // Ask and Tell stand for the term in them
		r.wire.Store(&wireName{})
	}
	return r
}

// what names the message in an OpError.
func (r *record) what() string {
	if r.plumbing {
		return ""
	}
	return r.name
}

// typeName names the message in e for a log: the dynamic type if it was sent through an interface.
func (r *record) typeName(e *envelope) string {
	if r == infoRecord {
		return typeString(e.info())
	}
	return r.name
}
