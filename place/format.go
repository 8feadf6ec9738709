// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// format is how one node stores the states and reminders of one declaration.
type format struct {
	d     *declaration
	name  string
	owner string // of its schemas
	db    *store.DB
	log   *slog.Logger

	// state is nil if the constructor returns an interface. Each type in it is then checked when it first occurs.
	state     *storedType
	reminders map[*reminderType]*storedType
	logs      map[*logType]*storedType
	dynamic   sync.Map // reflect.Type to *storedType

	warnedSize atomic.Int64 // the largest size that was reported
	gaps       sync.Map     // codec.Gap: those that have been judged harmless, or reported
}

// newFormat checks the types of a declaration that is saved. name is its full name.
func newFormat(d *declaration, name string, entities bool, db *store.DB, log *slog.Logger) (*format, error) {
	f := &format{d: d, name: name, owner: store.SchemaOwner(name, entities), db: db, log: log}
	var err error
	if d.state != nil && d.state.Kind() != reflect.Interface {
		f.state, err = d.checkState(d.state, store.SchemaKey{Owner: f.owner, Part: "state"})
	}
	if err == nil && entities && d.saving.gated() {
		f.reminders, err = d.checkReminders(f.owner)
	}
	if err == nil && entities {
		f.logs, err = d.checkLogs(f.owner)
	}
	return f, err
}

// addFormat is newFormat during Start. It returns nil if the declaration is not saved.
func (p *Placer) addFormat(ctx context.Context, d *declaration, name string, entities bool) (*format, error) {
	if err := d.checkSaving(); err != nil || d.saving == unsaved {
		return nil, err
	}
	f, err := newFormat(d, name, entities, p.store, logqueue.Of(p.node))
	if err != nil {
		return nil, err
	}
	d.showAs(name) // a child of a tree has its full name only now
	p.formats = append(p.formats, f)
	return f, p.store.OpenSchemas(ctx)
}

// showAs declares the stored types to the JSON views of a database server.
func (d *declaration) showAs(name string) {
	store.ShowAs(name, "", d.state)
	for _, l := range d.logs {
		store.ShowAs(name, l.name, l.entry)
	}
}

func (f *format) builds() (list []store.Build) {
	if f.state != nil {
		list = append(list, f.state.build(f.name))
	}
	for _, s := range coldsort.Sorted(maps.Values(f.reminders), func(a, b *storedType) int { return strings.Compare(a.prefix, b.prefix) }) {
		list = append(list, s.build(f.name))
	}
	for _, l := range f.d.logs {
		if s := f.logs[l]; s != nil {
			list = append(list, s.build(f.name))
		}
	}
	return list
}

// mayHaveTables reports whether this or an earlier build stores rows of a place.Map.
func (f *format) mayHaveTables() bool {
	s := f.state
	return len(f.d.stores) == 0 &&
		(s == nil || s.typ == nil || s.typ.Table() != "" || slices.ContainsFunc(s.earlier, codec.Schema.HasTable))
}

// blocking runs an operation on the database for the process that is starting.
type blocking func(func(context.Context) error) error

// open returns the savedState for what a constructor has returned.
func (f *format) open(state any, wait blocking) (savedState, error) {
	v := reflect.ValueOf(state)
	if !v.IsValid() {
		return nil, unsavable(errNilState)
	}
	s, err := f.typeOf(v.Type(), wait)
	switch {
	case err != nil:
		return nil, err
	case s.typ == nil:
		own := &snapshotState{}
		reflect.ValueOf(&own.state).Elem().Set(v)
		return own, nil
	case v.IsNil():
		return nil, unsavable(errNilState)
	}
	tracker, err := f.track(s, v)
	if err != nil {
		return nil, unsavable(err)
	}
	restorer, _ := state.(Restorer)
	judge := func(gaps []codec.Gap) error { return f.judgeGaps(s, gaps, wait) }
	return &fieldState{Tracker: tracker, restorer: restorer, judge: judge}, nil
}

// track returns the tracker of a state that a constructor has returned.
func (f *format) track(s *storedType, state reflect.Value) (*codec.Tracker, error) {
	tracker := s.typ.New(state, s.rules)
	if f.d.saving == transactional {
		return tracker, nil
	}
	tracker.Tuples = true
	tracker.Lazy = f.d.saving.lazy()
	return tracker, tracker.CheckHidden()
}

func (f *format) typeOf(t reflect.Type, wait blocking) (*storedType, error) {
	if f.state != nil {
		return f.state, nil
	}
	if s, ok := f.dynamic.Load(t); ok {
		return s.(*storedType), nil
	}
	s, err := f.d.checkState(t, store.SchemaKey{Owner: f.owner, Part: "state " + t.String()})
	if err == nil {
		err = wait(func(ctx context.Context) error { return f.db.RecordSchemas(ctx, []store.Build{s.build(f.name)}) })
	}
	if err != nil {
		return nil, err
	}
	f.dynamic.Store(t, s)
	return s, nil
}

// judgeGaps refuses stored data with which a field would wrongly start empty, in two cases that no check at start can
// see. Another build's Restore converts between that field and one that the data has. Or no recorded build knew the
// stored field, and it looks renamed: the data is that of an earlier release, in an any, or in a Store that has
// outlived its cluster.
func (f *format) judgeGaps(s *storedType, gaps []codec.Gap, wait blocking) error {
	var history []codec.Schema
	for _, g := range gaps {
		if _, judged := f.gaps.Load(g); judged || g.Dropped && s.restores {
			continue
		}
		if history == nil { // a newer build may have started since this one
			if err := wait(func(ctx context.Context) error {
				recorded, err := f.db.Schemas(ctx, s.key)
				if err == nil {
					history, err = parseSchemas(recorded)
				}
				return err
			}); err != nil {
				return err
			}
		}
		const gap = "it has the field %s and lacks %s of %v, "
		switch {
		case codec.Converted(history, g.Stored, g.Field):
			return fmt.Errorf(gap+"and another build converts between these: run a build with that Restore method", g.Stored, g.Field, g.Struct)
		case g.Similar && !s.restores && !slices.ContainsFunc(history, func(s codec.Schema) bool { return s.HasField(g.Stored) }):
			return fmt.Errorf(gap+"which looks like a rename: tag that `place:%[1]q`, or if the old value is not needed, declare "+
				"place.Drop with the path of %[1]s", g.Stored, g.Field, g.Struct)
		}
		f.gaps.Store(g, true)
	}
	return nil
}

// largeState is the size from which encoding a state takes longer than the rest of a turn.
const largeState = 128 << 10

// noteSize logs a warning when a state is large, and again whenever one is twice as large as that.
func (f *format) noteSize(name string, state savedState, size int) {
	fields, _ := state.(*fieldState)
	if fields != nil {
		size = fields.Size()
	}
	warned := f.warnedSize.Load()
	if size < largeState || int64(size) < 2*warned || !f.warnedSize.CompareAndSwap(warned, int64(size)) {
		return
	}
	log := f.log
	if fields != nil {
		largest, _ := fields.Largest()
		log = log.With("field", largest)
	}
	if f.d.name == runKind {
		log.Warn("workflow run has large values", "name", name, "bytes", size,
			"remedy", "each step encodes its input and unread signals again; pass a reference instead: see docs/entities.md")
		return
	}
	log.Warn("saved state is large", "name", name, "bytes", size,
		"remedy", "each turn encodes all of it; keep its largest collection in a place.Map")
}
