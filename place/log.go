// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/indexing"
	"github.com/banyan-go/banyan/place/internal/store"
)

// KeyLog is a durable, ordered list of entries of type T for each entity of a kind. Declare one with [Log], and
// pass it to [Entities] as an [Option].
//
// An entity uses its own log from a handler, with [KeyLog.Append], [KeyLog.Add], [KeyLog.Get], [KeyLog.Replace]
// and [KeyLog.Delete]. Any other code reads logs with [KeyLog.Page], [KeyLog.Follow] and [KeyLog.Consume].
type KeyLog[T any] struct{ l *logType }

// logType is a KeyLog without its type.
type logType struct {
	name  string
	entry reflect.Type
	keep  time.Duration // 0: for ever
	kinds []*entityKind // as for an index
}

// Logged is a log entry with its metadata. Followers and consumers also receive a Logged for each edit, which is a
// call of [KeyLog.Replace] or [KeyLog.Delete].
type Logged[T any] struct {
	// Key is the key of the entity that the log belongs to.
	Key string `json:"key"`
	// Cursor is the position of the entry or edit in this key's log. Later positions have greater cursors.
	Cursor string    `json:"cursor"`
	Time   time.Time `json:"time"` // when the entry was appended, or the edit was made
	Entry  T         `json:"entry"`

	// In an edit, either Replaces or Deletes is set to the Cursor of the edited entry. If Replaces is set,
	// Entry is the latest content of that entry. If Deletes is set, Entry is the zero value.
	Replaces string `json:"replaces,omitempty"`
	Deletes  string `json:"deletes,omitempty"`

	// ID identifies the entry or edit to external systems, as [JobID] identifies a job. If a turn runs again
	// after a restore from a backup, its entries keep their IDs but get new cursors, and its edits get new
	// IDs.
	ID string `json:"id,omitempty"`
}

// LogCursor returns e.Cursor. service.Stream sends it as the ID of the server-sent event.
func (e Logged[T]) LogCursor() string { return e.Cursor }

// LogOption configures a [Log].
type LogOption struct {
	keep time.Duration
}

// Keep applies to a [Log]. It sets the retention period: an entry is deleted in the background once it is older
// than d and all consumers have processed it. By default, entries are kept as long as their entity exists.
//
// The deletion follows within an hour. If the program stops declaring the log, its entries stay with their entity.
func Keep(d time.Duration) LogOption { return LogOption{keep: d} }

// Order is the order in which [KeyLog.Page] returns entries.
type Order uint8

// Oldest returns the oldest entries first, and Newest the newest first.
const (
	Oldest Order = iota
	Newest
)

const (
	maxLogs     = 16
	maxLogEntry = 256 << 10
	maxPageRows = 1000
)

// Log applies to [Entities]. It declares a log with entries of type T for each
// entity of the kind:
//
//	var history = place.Log[Entry]("history", place.Keep(90*24*time.Hour))
//	var accounts = place.Entities("account", NewAccount, history)
//
// An entry commits with the turn that appends it. Entries are not loaded when the entity starts, and are deleted
// with the entity. A kind can have up to 16 logs, and a log can belong to only one kind.
//
// Entries are encoded like saved states, and T may change between releases by the same rules. If T has a Restore
// method and no Snapshot method, Restore is called each time an entry is read. To [Drop] a field of T, prefix its
// path with the name of the log and a colon, as in "history:Note".
func Log[T any](name string, opts ...LogOption) *KeyLog[T] {
	l := &logType{name: name, entry: reflect.TypeFor[T]()}
	for _, o := range opts {
		l.keep = o.keep
	}
	return &KeyLog[T]{l}
}

func (k *KeyLog[T]) apply(d *declaration) {
	d.logs = append(d.logs, k.l)
	if !slices.Contains(d.given, "Log") {
		d.given = append(d.given, "Log")
	}
}

// receiver returns the type that has all methods of an entry.
func (l *logType) receiver() reflect.Type {
	if l.entry.Kind() == reflect.Pointer {
		return l.entry
	}
	return reflect.PointerTo(l.entry)
}

// restores reports whether entries have a Restore method for their fields. One with Snapshot expects other data.
func (l *logType) restores() bool {
	t := l.receiver()
	return t.Implements(reflect.TypeFor[Restorer]()) && !t.Implements(reflect.TypeFor[Snapshotter]())
}

func validName(name string) error {
	if name == "" || len(name) > indexing.MaxName || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("invalid name: use 1 to %d bytes of text", indexing.MaxName)
	}
	return nil
}

// checkLogs refuses logs that cannot work, and returns the types of the others.
func (d *declaration) checkLogs(owner string) (map[*logType]*storedType, error) {
	found := map[*logType]*storedType{}
	for i, l := range d.logs {
		s := &storedType{key: store.SchemaKey{Owner: owner, Part: "log " + l.name}, prefix: l.name + ":",
			title: fmt.Sprintf("log %q (%v)", l.name, l.entry)}
		s.dropped, s.restores = d.droppedUnder(s.prefix), l.restores()
		_, named := l.receiver().MethodByName("Restore")
		var err error
		s.typ, err = codec.ValueType(l.entry)
		switch {
		case err != nil:
			err = fmt.Errorf("its entries cannot be saved: %w", err)
		case validName(l.name) != nil:
			err = validName(l.name)
		case i >= maxLogs:
			err = fmt.Errorf("a kind can have %d logs", maxLogs)
		case slices.ContainsFunc(d.logs[:i], func(o *logType) bool { return o.name == l.name }):
			err = errors.New("the kind has another log of that name")
		case slices.ContainsFunc(l.kinds, func(o *entityKind) bool { return o.d.name != d.name }):
			err = errors.New("it was passed to two kinds: declare one for each")
		case named && !l.receiver().Implements(reflect.TypeFor[Restorer]()) && len(s.dropped) > 0:
			err = errRestoreNotCalled
		case l.keep < 0:
			err = errors.New("the duration of Keep is negative")
		default:
			err = errors.Join(slices.Concat(s.typ.Lossy, s.typ.Unregistered())...)
		}
		found[l] = s
		if err != nil {
			return nil, fmt.Errorf("log %q: %w", l.name, err)
		}
	}
	return found, nil
}
