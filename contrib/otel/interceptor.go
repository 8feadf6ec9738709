// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/seam"
)

const scope = "github.com/banyan-go/banyan/contrib/otel"

// declare carries the W3C headers traceparent and tracestate, with a space between them.
var declare = sync.OnceFunc(func() {
	var w3c propagation.TraceContext
	carry.Declare(carry.Value{Name: "traceparent",
		Get: func(ctx context.Context) string {
			if !trace.SpanContextFromContext(ctx).IsValid() {
				return ""
			}
			headers := propagation.MapCarrier{}
			w3c.Inject(ctx, headers)
			if state := headers["tracestate"]; state != "" && len(state) <= maxTraceState {
				return headers["traceparent"] + " " + state
			}
			return headers["traceparent"]
		},
		Put: func(ctx context.Context, text string) context.Context {
			parent, state, _ := strings.Cut(text, " ")
			return w3c.Extract(ctx, propagation.MapCarrier{"traceparent": parent, "tracestate": state})
		},
		Log: func(text string) slog.Attr {
			_, rest, _ := strings.Cut(text, "-")
			id, _, _ := strings.Cut(rest, "-")
			return slog.String("trace_id", id)
		},
	})
})

// maxTraceState is the length that W3C asks to be propagated. A longer one from a client must not fail its calls.
const maxTraceState = 512

// Interceptor returns an interceptor that records spans with provider. Pass it to [banyan.WithInterceptor] on nodes
// that do not use [Tracing].
func Interceptor(provider trace.TracerProvider) banyan.Interceptor {
	declare()
	tracer := provider.Tracer(scope)
	return func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		return traced(ctx, tracer, s, next)
	}
}

func traced(ctx context.Context, tracer trace.Tracer, s banyan.Step, next func(context.Context) error) (err error) {
	name, kind, attributes := describe(s)
	now := time.Now()
	if s.Queued > 0 && trace.SpanContextFromContext(ctx).IsValid() {
		_, queue := tracer.Start(ctx, "queue", trace.WithTimestamp(now.Add(-s.Queued)))
		queue.End(trace.WithTimestamp(now))
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(kind), trace.WithAttributes(attributes...), trace.WithTimestamp(now)}
	if s.Handling && s.Kind == "reminder" { // one that repeats would extend its first trace for ever
		options = append(options, trace.WithNewRoot(), trace.WithLinks(trace.LinkFromContext(ctx)))
	}
	ctx, span := tracer.Start(ctx, name, options...)
	err = errPanic
	defer func() { end(span, err) }()
	err = next(ctx)
	if s.Handling && s.Kind != "job" && s.Kind != "step" && span.IsRecording() {
		parent, began := trace.ContextWithSpanContext(context.Background(), span.SpanContext()), time.Now()
		seam.AfterCommit(ctx, func(err error) {
			_, commit := tracer.Start(parent, "commit", trace.WithTimestamp(began))
			end(commit, err)
		})
	}
	return err
}

var errPanic = &banyan.PanicError{Value: "in the handler"}

func end(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.SetAttributes(attribute.String("error.type", fmt.Sprintf("%T", err)))
		span.SetStatus(codes.Error, guard.ErrorText(err))
	}
	span.End()
}

// describe follows the semantic conventions for RPC if the step is a call, and otherwise those for messaging. Names
// have no keys or pids, so that there are few of them.
func describe(s banyan.Step) (name string, kind trace.SpanKind, attributes []attribute.KeyValue) {
	message, receiver := fmt.Sprintf("%T", s.Message), attribute.String("banyan.receiver", s.To)
	if s.Kind == "step" { // To is WORKFLOW/SCOPE.../NAME, and scopes are often counters or keys
		name = s.To
		if first := strings.Index(name, "/"); first >= 0 {
			name = name[:first] + name[strings.LastIndex(name, "/"):]
		}
		return "step " + name, trace.SpanKindInternal, []attribute.KeyValue{attribute.String("banyan.kind", s.Kind), receiver}
	}
	if s.Kind == "call" {
		kind = trace.SpanKindClient
		if s.Handling {
			kind = trace.SpanKindServer
		}
		return message, kind, []attribute.KeyValue{attribute.String("rpc.system.name", "banyan"), attribute.String("rpc.method", message), receiver}
	}
	operation, kind := "send", trace.SpanKindProducer
	if s.Handling {
		operation, kind = "process", trace.SpanKindConsumer
	}
	if s.Kind == "job" {
		message = s.To
	}
	return operation + " " + message, kind, []attribute.KeyValue{
		attribute.String("messaging.system", "banyan"), attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.operation.name", operation), attribute.String("messaging.destination.template", message),
		attribute.String("banyan.kind", s.Kind), receiver}
}
