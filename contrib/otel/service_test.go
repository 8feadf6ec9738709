// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	global "go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/service"
)

// exportedBy runs a service for one call, and returns the origin of its span at the collector, or "".
func exportedBy(t *testing.T, variable string) string {
	c := &receiver{spans: map[string]*otlp.Span{}, nodes: map[string]string{}}
	collector := httptest.NewServer(c)
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", collector.URL+"/v1/traces")
	name, value, _ := strings.Cut(variable, "=")
	t.Setenv(name, value)
	args := append(conformance.NodeArgs(t), "-data", t.TempDir(), "-log-level", "error")
	n, err := service.Open(t.Context(), "shop", args, wallets, Tracing())
	conformance.Check(t, err)
	conformance.Eventually(t, func() error {
		_, err = banyan.Call(n.Context(t.Context()), wallets.Of("ann"), balance{})
		return err
	})
	conformance.Check(t, n.Close())
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes["otel.balance"]
}

func TestUnusableVariableIsRefused(t *testing.T) {
	for variable, want := range map[string]string{
		"OTEL_EXPORTER_OTLP_PROTOCOL=grpc":                  "use http/protobuf",
		"OTEL_BSP_MAX_QUEUE_SIZE=9223372036854775807":       "OpenTelemetry SDK",
		"OTEL_TRACES_EXPORTER=console, OTLP":                "use otlp or none",
		"OTEL_RESOURCE_ATTRIBUTES=broken,service.name=till": "use key=value",
	} {
		t.Run(variable, func(t *testing.T) {
			collector := httptest.NewServer(http.NotFoundHandler())
			defer collector.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
			args := append(conformance.NodeArgs(t), "-data", t.TempDir(), "-log-level", "error")
			n, err := service.Open(t.Context(), "shop", args, Tracing())
			if err == nil {
				conformance.Check(t, n.Close())
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

func TestUnknownValueIsIgnored(t *testing.T) {
	for variable, want := range map[string]string{
		"OTEL_EXPORTER_OTLP_PROTOCOL=unknown":        "shop shop@127.0.0.1",
		"OTEL_BSP_MAX_QUEUE_SIZE=-1":                 "shop shop@127.0.0.1", // the SDK uses its default
		"OTEL_TRACES_EXPORTER=unknown, OTLP":         "shop shop@127.0.0.1",
		"OTEL_RESOURCE_ATTRIBUTES=service.name=till": "till shop@127.0.0.1",
	} {
		t.Run(variable, func(t *testing.T) {
			if got := exportedBy(t, variable); got != want {
				t.Errorf("exported by %q, want %q", got, want)
			}
		})
	}
}

func TestOwnProviderWins(t *testing.T) {
	defer global.SetTracerProvider(global.GetTracerProvider())
	for _, protocol := range []string{"grpc", "http/protobuf"} {
		spans := tracetest.NewSpanRecorder()
		global.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)))
		if got := exportedBy(t, "OTEL_EXPORTER_OTLP_PROTOCOL="+protocol); got != "" || len(spans.Ended()) == 0 {
			t.Errorf("%s: exported by %q, and the program got %d spans", protocol, got, len(spans.Ended()))
		}
	}
}
