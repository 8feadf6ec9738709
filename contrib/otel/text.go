// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// validText replaces invalid UTF-8 in spans. One such string, as from a request's path, would fail its whole batch.
type validText struct{ sdk.SpanExporter }

func (e validText) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	valid := make([]sdk.ReadOnlySpan, len(spans))
	for i, s := range spans {
		valid[i] = validSpan{s}
	}
	return e.SpanExporter.ExportSpans(ctx, valid)
}

type validSpan struct{ sdk.ReadOnlySpan }

func toValid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func (s validSpan) Name() string { return toValid(s.ReadOnlySpan.Name()) }

func (s validSpan) Status() sdk.Status {
	status := s.ReadOnlySpan.Status()
	status.Description = toValid(status.Description)
	return status
}

func (s validSpan) Attributes() []attribute.KeyValue {
	list := slices.Clone(s.ReadOnlySpan.Attributes())
	for i, a := range list {
		if a.Value.Type() == attribute.STRING {
			list[i] = a.Key.String(toValid(a.Value.AsString()))
		}
	}
	return list
}
