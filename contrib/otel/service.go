// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/service"
)

// Tracing traces the routes and messages of a service.
//
// If OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT or OTEL_TRACES_EXPORTER=otlp is set, it exports by
// OTLP over HTTP, as the standard OTEL_* variables say, and flushes when the service stops. It then also sets the
// global provider and propagator, unless the program has. Otherwise it uses the global provider of package
// go.opentelemetry.io/otel, which by default records nothing.
func Tracing() service.Option {
	declare()
	intercept := func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		if e, ok := exporters.Load(banyan.NodeOf(ctx)); ok {
			return traced(ctx, e.(*exporter).tracer, s, next)
		}
		return traced(ctx, global.Tracer(scope), s, next)
	}
	middleware := func(s *service.Service, routes http.Handler) http.Handler {
		provider := global.GetTracerProvider()
		if e, ok := exporters.Load(s.Node); ok {
			provider = e.(*exporter).provider
		}
		return traceRoutes(provider, routes)
	}
	bundle := servicehook.Bundle.(func(func(*service.Service, http.Handler) http.Handler, ...service.Option) service.Option)
	return bundle(middleware, service.With(banyan.WithInterceptor(intercept)), service.Before(startExporter))
}

type patternKey struct{}

// traceRoutes passes the pattern of the route back to the original request, which the service's metrics read.
func traceRoutes(provider trace.TracerProvider, routes http.Handler) http.Handler {
	handler := otelhttp.NewHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		routes.ServeHTTP(w, r)
		*r.Context().Value(patternKey{}).(*string) = r.Pattern
	}), "", otelhttp.WithTracerProvider(provider), otelhttp.WithPropagators(propagation.TraceContext{}), otelhttp.WithSpanNameFormatter(spanName))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), patternKey{}, &r.Pattern)))
	})
}

func spanName(_ string, r *http.Request) string {
	if i := strings.IndexByte(r.Pattern, '/'); i >= 0 {
		return r.Method + " " + r.Pattern[i:]
	}
	return r.Method
}

var unsetProvider = global.GetTracerProvider()

var exporters sync.Map // *banyan.Node to *exporter

// exporter is a service.Running.
type exporter struct {
	node     *banyan.Node
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	done     chan struct{}
}

// wantsExporter reads the variables that the SDK leaves to its caller.
func wantsExporter(env func(string) string) (bool, error) {
	kind := env("OTEL_TRACES_EXPORTER")
	protocol := cmp.Or(env("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), env("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf")
	switch {
	case strings.EqualFold(env("OTEL_SDK_DISABLED"), "true"), kind == "none",
		cmp.Or(kind, env("OTEL_EXPORTER_OTLP_ENDPOINT"), env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")) == "":
		return false, nil
	case kind != "" && kind != "otlp":
		return false, fmt.Errorf("otel: OTEL_TRACES_EXPORTER=%q is not supported: use otlp or none", kind)
	case protocol != "http/protobuf":
		return false, fmt.Errorf("otel: the OTLP protocol %q is not supported: use http/protobuf, which collectors serve on port 4318", protocol)
	}
	return true, nil
}

func startExporter(ctx context.Context, s *service.Service) (service.Running, error) {
	if wanted, err := wantsExporter(os.Getenv); !wanted {
		return nil, err
	}
	origin, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.instance.id", string(s.Node.Name()))), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("otel: OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	if origin, err = resource.Merge(resource.Default(), origin); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	client, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	e := &exporter{node: s.Node, provider: sdk.NewTracerProvider(sdk.WithBatcher(validText{client}), sdk.WithResource(origin)), done: make(chan struct{})}
	e.tracer = e.provider.Tracer(scope)
	exporters.Store(s.Node, e)
	if global.GetTracerProvider() == unsetProvider { // for the program's own spans
		global.SetTracerProvider(e.provider)
	}
	if len(global.GetTextMapPropagator().Fields()) == 0 {
		global.SetTextMapPropagator(propagation.TraceContext{})
	}
	return e, nil
}

func (e *exporter) Done() <-chan struct{} { return e.done }

func (e *exporter) Wait() error {
	<-e.done
	return nil
}

// flushTime bounds the wait for a collector that does not answer.
const flushTime = 3 * time.Second

func (e *exporter) Stop(ctx context.Context) error {
	if !exporters.CompareAndDelete(e.node, e) {
		return nil
	}
	defer close(e.done)
	ctx, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	if err := e.provider.Shutdown(ctx); err != nil {
		e.node.Logger().Warn("the last spans were not exported", "error", err)
	}
	return nil
}
