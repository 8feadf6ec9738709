// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/place/internal/store"
)

// reminderType is a message type that RegisterReminder has named.
type reminderType struct {
	name    string
	message reflect.Type
	state   reflect.Type
	cast    func(message reflect.Value, state any, self *banyan.Self) error
}

var reminderTypes struct {
	sync.RWMutex
	list []*reminderType // append only
}

// RegisterReminder registers the message type M for use with [Remind], [RemindEvery] and [RemindCron]. It also
// registers M as a cast, as [banyan.RegisterCast] does. Call it from an init function:
//
//	func init() { place.RegisterReminder[Expire]("%cart_expire") }
//
// The name is stored with each reminder, so it must not change. The message is encoded like a saved state, so a
// deploy may add and remove fields. RegisterReminder panics if another message type for the same state has that
// name.
func RegisterReminder[M banyan.Note[S], S any](name string) {
	banyan.RegisterCast[M](name)
	t := &reminderType{name: name, message: reflect.TypeFor[M](), state: reflect.TypeFor[S](), cast: castTo[S]}
	reminderTypes.Lock()
	defer reminderTypes.Unlock()
	for _, old := range reminderTypes.list {
		switch {
		case old.message == t.message && old.name == name:
			return
		case old.name == name && (old.state.AssignableTo(t.state) || t.state.AssignableTo(old.state)):
			panic(fmt.Sprintf("place: RegisterReminder: %q is the name of %v already", name, old.message))
		}
	}
	reminderTypes.list = append(reminderTypes.list, t)
}

// castType returns the type of a cast that only banyan.RegisterCast has named, or nil. It is stored as name/fields.
func castType[S any](stored string) *reminderType {
	slash := strings.LastIndexByte(stored, '/')
	fields, err := strconv.Atoi(stored[slash+1:])
	if slash < 0 || err != nil {
		return nil
	}
	l, known := leftover.New[S](stored[:slash], fields)
	if !known {
		return nil
	}
	return &reminderType{name: stored, message: reflect.TypeOf(l.Note).Elem(), state: reflect.TypeFor[S](), cast: castTo[S]}
}

func castTo[S any](m reflect.Value, state any, self *banyan.Self) error {
	return m.Interface().(banyan.Note[S]).Cast(state.(S), self)
}

func findReminder(match func(*reminderType) bool) *reminderType {
	reminderTypes.RLock()
	defer reminderTypes.RUnlock()
	for _, t := range reminderTypes.list {
		if match(t) {
			return t
		}
	}
	return nil
}

// remindersFor returns the messages that a state can be reminded with.
func remindersFor(state reflect.Type) (list []*reminderType) {
	findReminder(func(t *reminderType) bool {
		if state.AssignableTo(t.state) {
			list = append(list, t)
		}
		return false
	})
	return list
}

// codecOf returns nil for a message that only has an Erlang term.
func (f *format) codecOf(t *reminderType) (*codec.Type, *codec.Rules, []codec.Schema) {
	if s := f.reminders[t]; s != nil {
		return s.typ, s.rules, s.earlier
	}
	typ, _ := codec.ValueType(t.message) // it may have been registered after the start
	return typ, nil, nil
}

// encodeReminder returns the stored name and form of a message. That of a timeout may be any registered cast.
func (f *format) encodeReminder(message reflect.Value, timeout bool) (name string, data []byte, err error) {
	t := findReminder(func(t *reminderType) bool { return t.message == message.Type() })
	if t == nil && timeout {
		wireName, fields := castName(message.Type())
		t = f.d.castType(fmt.Sprintf("%s/%d", wireName, fields))
	}
	switch {
	case t == nil || t.message != message.Type():
		return "", nil, fmt.Errorf("%v is not registered: call place.RegisterReminder for it", message.Type())
	case !f.d.state.AssignableTo(t.state):
		return "", nil, fmt.Errorf("%v is a message for %v, not for %v", t.message, t.state, f.d.state)
	}
	typ, _, _ := f.codecOf(t)
	strict := typ != nil && f.d.saving == transactional
	limit := codec.Limit{Bytes: codec.MaxRow, What: "the reminder message", OrTerm: !strict}
	if len(f.d.stores) > 0 { // such a store sets its own limit
		limit.Bytes = math.MaxInt
	}
	if typ != nil {
		data, err = typ.AppendWithin(nil, message, limit)
		if err == nil || strict || errors.Is(err, ErrStateTooLarge) {
			return t.name, data, asCodecError(err)
		}
	}
	if typ == nil && len(f.d.stores) == 0 && codec.TermExceeds(message, limit.Bytes) {
		return "", nil, limit.Exceeded(t.message)
	}
	back := reflect.New(t.message)
	term, termErr := etf.Marshal(message.Interface()) // for a message that the codec refuses
	if termErr == nil {
		termErr = etf.Unmarshal(term, back.Interface())
	}
	if termErr == nil || typ == nil {
		return t.name, term, asCodecError(termErr)
	}
	return t.name, data, asCodecError(err)
}

// asCodecError marks an error of encoding as a defect of the program, which the size of a value is not.
func asCodecError(err error) error {
	if err == nil || errors.Is(err, ErrStateTooLarge) {
		return err
	}
	return codecError{err}
}

// decodeReminder returns the handler of a stored reminder.
func (f *format) decodeReminder(r store.Reminder) (func(state any, self *banyan.Self) error, error) {
	t := findReminder(func(t *reminderType) bool { return t.name == r.Message && f.d.state.AssignableTo(t.state) })
	if t == nil {
		t = f.d.castType(r.Message)
	}
	if t == nil {
		return nil, fmt.Errorf("this program has not registered message %q for %v: call place.RegisterReminder", r.Message, f.d.state)
	}
	message := reflect.New(t.message)
	var err error
	if typ, rules, earlier := f.codecOf(t); typ != nil {
		err = typ.UnmarshalWhole(r.Data, message.Elem(), rules, earlier)
	} else {
		err = codec.UnmarshalTermWhole(r.Data, message)
	}
	return func(state any, self *banyan.Self) error {
		if carry.Users.Load() == 0 {
			return t.cast(message.Elem(), state, self)
		}
		_, carried, _ := strings.Cut(r.Name, carriedMark)
		return hooks.Handle(self, "reminder", message.Elem().Interface(), carry.Set(carried),
			func() error { return t.cast(message.Elem(), state, self) })
	}, err
}
