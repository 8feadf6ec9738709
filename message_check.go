// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"path"
	"reflect"
	"strings"
	"unicode"

	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/typereg"
)

// checkPlaced refuses a message to an entity, a singleton or a child of a tree if it could not go to another node. Its
// sender does not choose the node, so the message must fail alike wherever the process happens to run.
func (o *outgoing) checkPlaced() error {
	if err := o.placedError(); err != nil {
		return o.undelivered(fmt.Sprint(o.dest), err)
	}
	return nil
}

// placedError is the cause of the error of checkPlaced.
func (o *outgoing) placedError() error {
	if _, placed := o.dest.(turn.StampedVia); !placed {
		return nil
	}
	if err := o.rec.wireError(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotRegistered, err)
	}
	return nil
}

// wireCheck is the cached result of record.checkWire. Success is final; an error is valid until the next registration.
type wireCheck struct {
	err           error
	registrations uint64
}

// wireError returns why the call or cast of r could not be sent to another node, or nil.
func (r *record) wireError() error {
	c := r.checked.Load()
	if c == nil || c.err != nil && c.registrations != wire.registrations.Load() {
		c = &wireCheck{registrations: wire.registrations.Load()}
		c.err = r.checkWire()
		r.checked.Store(c)
	}
	return c.err
}

func (r *record) checkWire() error {
	t := r.msg.typ
	switch {
	case isLibraryType(t):
		return nil
	case t.Kind() != reflect.Struct:
		return fmt.Errorf("message %v cannot be registered: send a value of a struct type", t)
	case r.wire.Load() == nil:
		return fmt.Errorf("message %v is not registered: add banyan.%s[%s](%q) to an init function",
			t, r.registerFunc(), t.Name(), suggestedName(t))
	}
	if err := typereg.CanTravel(t); err != nil {
		return fmt.Errorf("message %v cannot be encoded: %w", t, err)
	}
	if r.kind == kindCall {
		if err := typereg.CanTravel(r.reply.typ); err != nil {
			return fmt.Errorf("the reply to %v cannot be encoded: %w", t, err)
		}
	}
	return nil
}

// isLibraryType reports whether one of Banyan's top-level packages declares t. Users cannot register such a
// message, and those that are not registered are local by design.
func isLibraryType(t reflect.Type) bool {
	root, pkg := reflect.TypeFor[record]().PkgPath(), t.PkgPath()
	return pkg == root || path.Dir(pkg) == root && !strings.HasSuffix(pkg, "_test")
}

func (r *record) registerFunc() string {
	if r.kind == kindCall {
		return "RegisterCall"
	}
	return "RegisterCast"
}

// suggestedName returns a wire name under which a message can gain fields: "%add_item" for AddItem.
func suggestedName(t reflect.Type) string {
	name, _, _ := strings.Cut(t.Name(), "[")
	var b strings.Builder
	b.WriteByte('%')
	afterLower := false
	for _, c := range name {
		if afterLower && unicode.IsUpper(c) {
			b.WriteByte('_')
		}
		afterLower = !unicode.IsUpper(c)
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}
