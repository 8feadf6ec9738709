// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Drop applies to [Entities], [Singleton] and [Child]. It declares that fields were removed from the saved state
// on purpose. Their stored values are discarded the next time the state is written. Without Drop, the value of a
// removed field is kept, and [Start] rejects a build that removes one field and adds a similar one, because that
// looks like a rename.
//
// A path consists of stored field names separated by dots, such as "Balance" or "Lines.Tax". Pointers and
// containers do not appear in it. For a field of a reminder's message, prefix the path with the registered name
// and a colon, as in "%cart_expire:Reason". A field is dropped wherever its struct type occurs.
func Drop(paths ...string) Option {
	paths = slices.Clone(paths)
	return option{"", func(d *declaration) { d.dropped = append(d.dropped, paths...) }}
}

// storedType is the type of a state or of a reminder's message, and what is known of its past.
type storedType struct {
	key      store.SchemaKey
	title    string      // for errors
	typ      *codec.Type // nil for a state with Snapshot
	restores bool
	prefix   string // of its paths in Drop
	dropped  []string

	// Set by admit.
	rules   *codec.Rules
	earlier []codec.Schema
}

var errRestoreNotCalled = errors.New("its Restore method would not be called before fields are dropped: declare it as " +
	"Restore(version int, data []byte) error, or give it another name")

// checkState returns what a declaration stores of a state of type t, or why it cannot be saved whole.
func (d *declaration) checkState(t reflect.Type, key store.SchemaKey) (s *storedType, err error) {
	s = &storedType{key: key, title: fmt.Sprintf("state %v", t), restores: t.Implements(reflect.TypeFor[Restorer]())}
	defer func(title string) {
		if err != nil {
			err = fmt.Errorf("%s cannot be saved: %w", title, err)
		}
		if err != nil && !slices.ContainsFunc(d.given, isSavingOption) {
			err = fmt.Errorf("%w; if the whole state may be lost at each restart, declare place.Unsaved()", err)
		}
	}(s.title)
	s.dropped = d.droppedFromState()
	if t.Implements(reflect.TypeFor[Snapshotter]()) {
		switch {
		case !s.restores:
			return nil, errors.New("it has Snapshot but no Restore: add that method")
		case t.Kind() == reflect.Pointer && codec.HoldsTable(t.Elem()):
			return nil, errors.New("it has a place.Map, which Snapshot cannot save: remove that method")
		}
		return s, nil
	}
	s.typ, err = codec.StateType(t)
	if err != nil {
		return nil, err
	}
	if _, named := t.MethodByName("Restore"); named && !s.restores && len(s.dropped) > 0 {
		return nil, errRestoreNotCalled
	}
	if err := errors.Join(slices.Concat(s.typ.Unsaved(), s.typ.Lossy, s.typ.Unregistered())...); err != nil {
		return nil, err
	}
	switch field := s.typ.Table(); {
	case field != "" && !d.saving.gated():
		return nil, fmt.Errorf("field %s: a place.Map does not work with %s: remove that option, or use a plain map", field, d.savingOption())
	case field != "" && len(d.stores) > 0:
		return nil, fmt.Errorf("field %s: a place.Map needs the database, because a place.Store has one row for each state: "+
			"use a plain map", field)
	}
	return s, nil
}

// checkReminders is checkState for the messages that the declaration's entities can be reminded with.
func (d *declaration) checkReminders(owner string) (map[*reminderType]*storedType, error) {
	found := map[*reminderType]*storedType{}
	for _, r := range remindersFor(d.state) {
		s := &storedType{key: store.SchemaKey{Owner: owner, Part: "reminder " + r.name}, prefix: r.name + ":",
			title: fmt.Sprintf("reminder %q (%v)", r.name, r.message)}
		s.dropped = d.droppedUnder(s.prefix)
		var err error
		s.typ, err = codec.ValueType(r.message)
		if err != nil {
			return nil, fmt.Errorf("%s cannot be saved: %w", s.title, err)
		}
		found[r] = s
	}
	return found, nil
}

func (d *declaration) droppedFromState() []string {
	return slices.DeleteFunc(slices.Clone(d.dropped), func(path string) bool { return strings.Contains(path, ":") })
}

func (d *declaration) droppedUnder(prefix string) (paths []string) {
	for _, path := range d.dropped {
		if path, ok := strings.CutPrefix(path, prefix); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

func (s *storedType) schema() codec.Schema {
	if s.typ == nil {
		return codec.SnapshotSchema()
	}
	if s.restores {
		return s.typ.Schema().Converting(s.dropped)
	}
	return s.typ.Schema()
}

// build returns s for store.DB.RecordSchemas.
func (s *storedType) build(name string) store.Build {
	data := s.schema().Marshal()
	return store.Build{Key: s.key, Schema: data, Admit: func(earlier []store.Schema) error {
		if err := s.admit(data, earlier); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
		return nil
	}}
}

// admit decides whether s, whose schema is own, can take over what the earlier builds have stored.
func (s *storedType) admit(own []byte, earlier []store.Schema) (err error) {
	if s.typ == nil { // Restore gets whatever is stored
		return nil
	}
	h, lastRun := codec.History{Prefix: s.prefix}, 0
	h.All, err = parseSchemas(earlier)
	if err != nil {
		return fmt.Errorf("%s: %w", s.title, err)
	}
	for i, e := range earlier {
		if e.Run > earlier[lastRun].Run {
			lastRun = i
		}
	}
	s.earlier = h.All
	s.rules, err = s.typ.Rules(s.dropped, h.All)
	if err != nil {
		return fmt.Errorf("%s: place.Drop: %w", s.title, err)
	}
	if len(earlier) == 0 || slices.ContainsFunc(earlier, func(e store.Schema) bool { return bytes.Equal(e.Data, own) }) {
		return nil
	}
	if s.prefix != "" {
		h.All = slices.Clone(h.All)
		for i, schema := range h.All {
			h.All[i] = s.typ.AsMessage(schema)
		}
	}
	h.Recent = []codec.Schema{h.All[len(h.All)-1], h.All[lastRun]}
	err = s.typ.Check(h, s.rules)
	if !s.restores && slices.ContainsFunc(h.All, codec.Schema.IsSnapshot) {
		err = errors.Join(err, errors.New("an earlier build saved it with Snapshot: keep a Restore method that reads that"))
	}
	if err != nil {
		return fmt.Errorf("%s does not fit what earlier builds have stored: %w", s.title, err)
	}
	return nil
}

func parseSchemas(recorded []store.Schema) ([]codec.Schema, error) {
	list := make([]codec.Schema, len(recorded))
	for i, r := range recorded {
		var err error
		list[i], err = codec.ParseSchema(r.Data)
		if err != nil {
			return nil, fmt.Errorf("schema number %d: %w", i, err)
		}
	}
	return list, nil
}

// recordSchemas checks the types of all declarations against the cluster's history, and adds them to it. A build that
// is refused leaves no trace.
func (p *Placer) recordSchemas(ctx context.Context) error {
	var builds []store.Build
	for _, f := range p.formats {
		builds = append(builds, f.builds()...)
	}
	for _, l := range p.kinds {
		functions, err := l.uniqueBuilds(ctx)
		if err != nil {
			return fmt.Errorf("%q: %w", l.kind.d.name, err)
		}
		builds = append(builds, functions...)
	}
	return p.store.RecordSchemas(ctx, builds)
}
