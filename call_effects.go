// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"reflect"
	"strings"

	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/guard"
)

// This file adds calls and casts to the record of an HTTP request: see package effects.

// recordOf returns the record to which a message must be added, or nil.
func (o *outgoing) recordOf(ctx context.Context) *effects.Record {
	if _, inProcess := ctx.(*Self); inProcess {
		return nil
	}
	record := effects.From(ctx)
	if record == nil || saysReadOnly(o.value()) {
		return nil
	}
	return record
}

func saysReadOnly(m any) (is bool) {
	if marked, ok := m.(interface{ ReadOnly() bool }); ok {
		_ = guard.Call(func() { is = marked.ReadOnly() }) // one that panics is not read-only
	}
	return is
}

// callRecorded takes o by value, so that only this path moves it to the heap.
func callRecorded(ctx context.Context, record *effects.Record, o outgoing, opts []CallOption) (_ parcel, err error) {
	ctx, op := record.Begin(ctx)
	op.Internal = isBookkeeping(o.value())
	op.Once = idempotent(o.value())
	defer func() { op.End(!errors.Is(err, ErrNotDelivered)) }()
	return o.call(ctx, opts)
}

func castRecorded(ctx context.Context, record *effects.Record, o outgoing) (err error) {
	ctx, op := record.Begin(ctx)
	op.Internal = isBookkeeping(o.value())
	defer func() { op.End(!errors.Is(err, ErrNotDelivered)) }()
	return o.cast(ctx)
}

// isBookkeeping reports whether a message belongs to a package that also sends messages in order to read. Such a
// package records its writes itself, except for the actions of operators.
func isBookkeeping(m any) bool {
	if request, ok := m.(audit.Request); ok && request.Audit().Changes() {
		return false
	}
	t := reflect.TypeOf(m)
	if t == nil {
		return false
	}
	path, ours := strings.CutPrefix(t.PkgPath(), "github.com/banyan-go/banyan/")
	if !ours {
		return false
	}
	if path == "internal/ops" {
		return true
	}
	top, rest, _ := strings.Cut(path, "/")
	if rest != "" && !strings.HasPrefix(rest, "internal/") {
		return false
	}
	return top == "place" || top == "db" || top == "cluster"
}
