// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// CheckStates reports what Start would refuse, and the stored states that would not load. It runs no constructor. d is
// a copy of the cluster's database, which it may write to.
func (internals) CheckStates(ctx context.Context, d *db.DB, placed []Placed, report func(placehook.Finding)) (checked int, err error) {
	c := &checker{ctx: ctx, db: store.Open(ctx, d, &wallclock.Clock{}), report: report}
	defer c.db.Close()
	if err := c.db.OpenSchemas(ctx); err != nil {
		return 0, err
	}
	if err := c.names(newNaming(c.db, banyan.NodeOf(ctx), placed)); err != nil {
		return 0, err
	}
	placed = unbundled(placed)
	for _, x := range placed {
		if err := checkOptions(x); err != nil {
			report(placehook.Finding{Name: x.placed().name, Whole: true, Err: err})
		}
		switch x := x.(type) {
		case interface{ kind() *entityKind }:
			err = c.declaration(x.kind().d, x.kind().d.name, nil)
		case interface{ job() *jobType }:
		case *Supervisor:
			for _, child := range x.children {
				var names []string
				for _, id := range child.ids() {
					names = append(names, x.Name()+"/"+id)
				}
				err = errors.Join(err, c.declaration(child.typed(), x.Name()+"/"+child.spec.ID, names))
			}
		default:
			err = c.declaration(x.placed(), x.placed().name, []string{x.placed().name})
		}
		if err != nil {
			return c.checked, err
		}
	}
	return c.checked, nil
}

// names reports the stored names that the build lacks. Only a rename is a problem.
func (c *checker) names(n *naming) error {
	if err := n.checkRetired(); err != nil {
		c.report(placehook.Finding{Name: "place.Retire", Whole: true, Err: err})
	}
	return n.eachLacked(c.ctx, true, func(name string, renamed bool, why error) {
		c.report(placehook.Finding{Name: name, Whole: true, Warning: !renamed, Err: why})
	})
}

type checker struct {
	ctx     context.Context
	db      *store.DB
	report  func(placehook.Finding)
	checked int
}

// declaration checks a kind of entities, or else the given processes.
func (c *checker) declaration(d *declaration, name string, processes []string) error {
	if d.saving == unsaved {
		return nil
	}
	entities := processes == nil
	refuse := func(err error) { c.report(placehook.Finding{Name: name, Whole: true, Err: err}) }
	warn := func(err error) { c.report(placehook.Finding{Name: name, Whole: true, Warning: true, Err: err}) }
	if entities {
		processes = []string{name}
		switch recorded, err := c.db.Shards(c.ctx, name); {
		case err != nil:
			return err
		case recorded[0] != 0 && !slices.Contains(recorded, d.shards):
			refuse(wrongShards(d, recorded[len(recorded)-1]))
		}
	}
	f, err := newFormat(d, name, entities, c.db, slog.New(findingHandler{warn}))
	if err != nil {
		refuse(err)
		return nil
	}
	for _, b := range f.builds() {
		earlier, err := c.db.Schemas(c.ctx, b.Key)
		if err != nil {
			return err
		}
		if err := b.Admit(earlier); err != nil {
			refuse(errors.Unwrap(err))
		}
	}
	switch {
	case len(d.stores) > 0:
		warn(errors.New("its states are in a place.Store and not in the backup, so only its types were checked"))
		return nil
	case f.state == nil:
		warn(errors.New("its states were not checked, because its constructor returns an interface"))
		return nil
	}
	for _, process := range processes {
		err := c.db.Records(c.ctx, process, entities, func(s store.Stored) { c.record(f, process, s) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) record(f *format, name string, s store.Stored) {
	c.checked++
	err := s.Err
	var state savedState
	value := blankState(f.d.state).Interface()
	if err == nil {
		wait := func(op func(context.Context) error) error { return op(c.ctx) }
		state, err = f.open(value, wait)
	}
	if err == nil {
		_, err = loadState(state, s.Record, s.Elements)
	}
	if err == nil {
		err = state.begin()
	}
	if err != nil {
		c.report(placehook.Finding{Name: name, Key: s.Key, Whole: s.Key == "", Err: err})
	} else if _, _, err := state.capture(checkTarget, true); err != nil {
		c.report(placehook.Finding{Name: name, Key: s.Key, Whole: s.Key == "", Warning: true, Err: fmt.Errorf("writes would fail: %w", err)})
	}
	if err == nil {
		if x := f.d.changedFunction(value, s.Record); x != nil {
			c.report(placehook.Finding{Name: name, Key: s.Key, Err: x.changedError()})
		}
	}
	for _, r := range s.Record.Reminders {
		if _, err := f.decodeReminder(r); err != nil {
			reminder, _ := splitReminder(r)
			c.report(placehook.Finding{Name: name, Key: s.Key, Warning: true, Err: fmt.Errorf("reminder %q would wait: %w", reminder, err)})
		}
	}
}

var checkTarget = codec.Target{Limit: store.MaxCommit, RowSize: func(r codec.Row) int { return len(r.Key) + len(r.Value) }}

// blankState stands in for the result of a constructor. A Restore method may rely on its maps.
func blankState(t reflect.Type) reflect.Value {
	switch t.Kind() {
	case reflect.Map:
		return reflect.MakeMap(t)
	case reflect.Pointer:
		v := reflect.New(t.Elem()).Convert(t)
		makeMaps(v.Elem())
		return v
	}
	return reflect.Zero(t)
}

func makeMaps(v reflect.Value) {
	switch v.Kind() {
	case reflect.Map:
		reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem().Set(reflect.MakeMap(v.Type()))
	case reflect.Struct:
		for i := range v.NumField() {
			makeMaps(v.Field(i))
		}
	}
}

// findingHandler passes on the errors that a format logs.
type findingHandler struct{ warn func(error) }

func (findingHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h findingHandler) WithAttrs([]slog.Attr) slog.Handler     { return h }
func (h findingHandler) WithGroup(string) slog.Handler          { return h }

func (h findingHandler) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if err, ok := a.Value.Any().(error); ok {
			h.warn(fmt.Errorf("%s: %w", r.Message, err))
		}
	}
	return nil
}
