// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
	_ "github.com/banyan-go/banyan/contrib/otel/internal/fit" // checks the version of Banyan
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/seam"
	"github.com/banyan-go/banyan/service"
)

// Tracing returns an option for [service.Main] that traces the routes and messages of a service.
//
// If the program has set the global provider of package go.opentelemetry.io/otel, all spans go there. Otherwise, if
// OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT or OTEL_TRACES_EXPORTER=otlp is set, it exports by
// OTLP over HTTP, configured by the standard OTEL_* variables, and flushes when the service stops. It then also sets
// the global provider, and the propagator unless the program has. The service does not start with an unsupported
// exporter or protocol, or with invalid resource attributes. The attribute service.name defaults to the name of the
// service. To export by gRPC, set a global provider that does.
func Tracing() service.Option {
	declare()
	intercept := func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		if e, ok := exporters.Load(banyan.NodeOf(ctx)); ok && !programHasProvider() {
			return traced(ctx, e.(*exporter).tracer, s, next)
		}
		return traced(ctx, global.Tracer(scope), s, next)
	}
	middleware := func(s *service.Service, routes http.Handler) http.Handler {
		provider := global.GetTracerProvider()
		if e, ok := exporters.Load(s.Node); ok && !programHasProvider() {
			provider = e.(*exporter).provider
		}
		return traceRoutes(provider, routes)
	}
	return seam.Bundle(middleware, service.With(banyan.WithInterceptor(intercept)), service.Before(startExporter))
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

// installed is the provider that this package has made the global one.
var installed atomic.Pointer[sdk.TracerProvider]

// programHasProvider reports whether the program has set the global provider. It recognizes the default by its type,
// because another package's init may replace it before this package is initialized.
func programHasProvider() bool {
	p := global.GetTracerProvider()
	if p == trace.TracerProvider(installed.Load()) {
		return false
	}
	t := reflect.TypeOf(p)
	return t.Kind() != reflect.Pointer || t.Elem().PkgPath() != "go.opentelemetry.io/otel/internal/global"
}

var exporters sync.Map // *banyan.Node to *exporter

// exporter is a service.Running.
type exporter struct {
	node     *banyan.Node
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	done     chan struct{}
}

// The values that the OpenTelemetry specification defines, and this package does not support.
var (
	unsupportedExporters = []string{"zipkin", "jaeger", "console", "logging", "otlp/stdout"}
	unsupportedProtocols = []string{"grpc"}
)

// wantsExporter reads the variables that the SDK leaves to its caller. It refuses a value that it does not support. The
// specification requires it to log and ignore one that it does not recognize.
func wantsExporter(getenv func(string) string, log *slog.Logger) (bool, error) {
	env := func(name string) string { return strings.ToLower(strings.TrimSpace(seam.CleanSetting(getenv(name)))) }
	if env("OTEL_SDK_DISABLED") == "true" {
		return false, nil
	}
	ignore := func(name, value string) {
		log.Warn("ignoring an unknown value, as OpenTelemetry specifies", "variable", name, "value", value)
	}
	wanted := cmp.Or(env("OTEL_EXPORTER_OTLP_ENDPOINT"), env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")) != ""
	kinds := strings.Fields(strings.ReplaceAll(env("OTEL_TRACES_EXPORTER"), ",", " "))
	for _, kind := range kinds {
		if slices.Contains(unsupportedExporters, kind) {
			return false, fmt.Errorf("otel: the exporter %q in OTEL_TRACES_EXPORTER is not supported: use otlp or none", kind)
		}
		if kind != "otlp" && kind != "none" {
			ignore("OTEL_TRACES_EXPORTER", kind)
		}
	}
	if !slices.Contains(kinds, "otlp") && (!wanted || slices.Contains(kinds, "none")) {
		return false, nil
	}
	for _, name := range []string{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"} {
		switch protocol := env(name); {
		case protocol == "http/protobuf", protocol == "http/json": // collectors serve both at one address
			return true, nil
		case slices.Contains(unsupportedProtocols, protocol):
			return false, fmt.Errorf("otel: %s=%s is not supported: use http/protobuf, which collectors serve on port 4318", name, protocol)
		case protocol != "":
			ignore(name, protocol)
		}
	}
	return true, nil
}

func startExporter(ctx context.Context, s *service.Service) (service.Running, error) {
	wanted, err := wantsExporter(os.Getenv, s.Node.Logger())
	if wanted && len(global.GetTextMapPropagator().Fields()) == 0 {
		global.SetTextMapPropagator(propagation.TraceContext{})
	}
	if programHasProvider() || !wanted && err == nil {
		return nil, nil
	}
	e := &exporter{node: s.Node, done: make(chan struct{})}
	if wanted {
		e.provider, err = newProvider(ctx, s.Node)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; or set the global tracer provider in main, or OTEL_SDK_DISABLED=true", err)
	}
	e.tracer = e.provider.Tracer(scope)
	exporters.Store(s.Node, e)
	if installed.CompareAndSwap(nil, e.provider) { // for the program's own spans
		global.SetTracerProvider(e.provider)
	}
	return e, nil
}

func newProvider(ctx context.Context, node *banyan.Node) (_ *sdk.TracerProvider, err error) {
	defer guard.Catch(&err, "the OpenTelemetry SDK") // as for an OTEL_BSP_MAX_QUEUE_SIZE that no channel can have
	name := cmp.Or(seam.ServiceName(node), "unknown_service")
	origin, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", name), attribute.String("service.instance.id", string(node.Name()))),
		resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("otel: OTEL_RESOURCE_ATTRIBUTES: %w: use key=value, separated by commas", err)
	}
	client, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, err
	}
	return sdk.NewTracerProvider(sdk.WithBatcher(validText{client}), sdk.WithResource(origin)), nil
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
