// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type wallet struct{ Cents int64 }

var (
	wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*wallet, error) { return &wallet{}, nil },
		place.Transactional(), place.Shards(8))
	mailed   = make(chan struct{}, 16)
	receipts = place.Jobs("receipt", func(context.Context, int64) error { mailed <- struct{}{}; return nil })
)

type pay struct{ To string }

func (m pay) Call(w *wallet, self *banyan.Self) (int64, error) {
	w.Cents--
	return w.Cents, place.Post(self, wallets.Of(m.To), credit{})
}

type credit struct{}

func (credit) Cast(w *wallet, self *banyan.Self) error {
	w.Cents++
	return receipts.Add(self, w.Cents)
}

type balance struct{}

func (balance) Call(w *wallet, _ *banyan.Self) (int64, error) { return w.Cents, nil }

func init() {
	banyan.RegisterCall[pay]("%pay")
	banyan.RegisterCall[balance]("%balance")
	banyan.RegisterCast[credit]("%credit")
}

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /pay/{from}/{to}", func(w http.ResponseWriter, r *http.Request) {
		cents, err := banyan.Call(r.Context(), wallets.Of(r.PathValue("from")), pay{r.PathValue("to")})
		service.Answer(w, cents, err)
	})
	return mux
}

// receiver is an OTLP collector.
type receiver struct {
	mu    sync.Mutex
	spans map[string]*otlp.Span // by id
	nodes map[string]string     // by the name of the span
}

func (c *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var data otlp.TracesData // has the wire form of an export request
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, proto.Unmarshal(body, &data)); err != nil || r.URL.Path != "/v1/traces" {
		http.Error(w, fmt.Sprint(err), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, batch := range data.ResourceSpans {
		origin := map[string]string{}
		for _, a := range batch.Resource.Attributes {
			origin[a.Key] = a.Value.GetStringValue()
		}
		for _, scope := range batch.ScopeSpans {
			for _, span := range scope.Spans {
				c.spans[string(span.SpanId)], c.nodes[span.Name] = span, origin["service.name"]+" "+origin["service.instance.id"]
			}
		}
	}
}

// paths returns each span of a trace with its ancestors.
func (c *receiver) paths(trace string) (list []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, span := range c.spans {
		var path []string
		for ; span != nil && hex.EncodeToString(span.TraceId) == trace; span = c.spans[string(span.ParentSpanId)] {
			path = slices.Insert(path, 0, span.Name)
		}
		if path != nil {
			list = append(list, strings.Join(path, " > "))
		}
	}
	slices.Sort(list)
	return list
}

func freeAddress(t *testing.T) string {
	port, lock, err := freeport.Reserve()
	conformance.Check(t, err)
	t.Cleanup(func() { lock.Close() })
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

func TestOneTrace(t *testing.T) {
	check := conformance.Check
	c := &receiver{spans: map[string]*otlp.Span{}, nodes: map[string]string{}}
	collector := httptest.NewServer(c)
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)

	names, dir := []string{"a@127.0.0.1", "b@127.0.0.1"}, t.TempDir()
	nodes, errs := make([]*service.Embedded, 2), make([]error, 2)
	addresses := []string{freeAddress(t), freeAddress(t)}
	var starts sync.WaitGroup
	for i, name := range names {
		args := append(conformance.NodeArgs(t), "-node", name, "-nodes", strings.Join(names, ","), "-meet", dir+"/meet", "-data", dir,
			"-http", addresses[i], "-drain", "0", "-log-level", "error")
		starts.Go(func() {
			nodes[i], errs[i] = service.Open(t.Context(), "shop", args, wallets, receipts, service.HTTP(routes), Tracing())
		})
	}
	starts.Wait()
	check(t, errors.Join(errs...))
	keys := map[banyan.Atom]string{} // a key on each node
	conformance.Eventually(t, func() error {
		clear(keys)
		for i := range 50 {
			if node, err := wallets.Where(nodes[0].Context(t.Context()), fmt.Sprint(i)); err == nil {
				keys[node] = fmt.Sprint(i)
			}
		}
		if len(keys) < 2 {
			return errors.New("the shards are on one node")
		}
		return nodes[0].Ready(t.Context())
	})

	invalid, err := http.Get("http://" + addresses[0] + "/%ff") // its span must not fail the batch
	check(t, err)
	invalid.Body.Close()

	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	r, err := http.NewRequest(http.MethodPost, "http://"+addresses[0]+"/pay/"+keys["b@127.0.0.1"]+"/"+keys["a@127.0.0.1"], nil)
	check(t, err)
	r.Header.Set("traceparent", "00-"+trace+"-00f067aa0ba902b7-01")
	response, err := http.DefaultClient.Do(r)
	check(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatal(response.Status)
	}
	<-mailed
	check(t, errors.Join(nodes[0].Close(), nodes[1].Close()))

	const request = "POST /pay/{from}/{to}"
	const call = request + " > otel.pay"
	const handler = call + " > otel.pay"
	const post = handler + " > send otel.credit > process otel.credit"
	got := c.paths(trace)
	for _, want := range []string{request, call + " > queue", handler + " > commit", post + " > commit", post + " > send receipt > process receipt"} {
		if !slices.Contains(got, want) {
			t.Errorf("no span %s in\n%s", want, strings.Join(got, "\n"))
		}
	}
	if c.nodes[request] != "shop a@127.0.0.1" {
		t.Errorf("the request is from %q", c.nodes[request])
	}
}

func TestVariables(t *testing.T) {
	for settings, want := range map[string]string{
		"":                          "false <nil>",
		"OTEL_TRACES_EXPORTER=otlp": "true <nil>",
		"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=x OTEL_SDK_DISABLED=TRUE":    "false <nil>",
		"OTEL_EXPORTER_OTLP_ENDPOINT=x OTEL_TRACES_EXPORTER=none":        "false <nil>",
		"OTEL_EXPORTER_OTLP_ENDPOINT=x OTEL_EXPORTER_OTLP_PROTOCOL=grpc": "use http/protobuf",
		"OTEL_EXPORTER_OTLP_ENDPOINT=x OTEL_TRACES_EXPORTER=unknown":     "true <nil>",
		"OTEL_TRACES_EXPORTER=zipkin":                                    "use otlp or none",
	} {
		env := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			env[name] = value
		}
		if got := fmt.Sprintln(wantsExporter(func(name string) string { return env[name] }, slog.New(slog.DiscardHandler))); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

// BenchmarkCall is a local call with three sampled spans, which are not exported.
func BenchmarkCall(b *testing.B) {
	node, err := banyan.Start("a@bench", banyan.WithInterceptor(Interceptor(sdk.NewTracerProvider())))
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = node.Stop(context.Background()) }()
	ref, err := banyan.SpawnState(node, &wallet{})
	for ctx := node.Context(b.Context()); b.Loop() && err == nil; {
		_, err = banyan.Call(ctx, ref, balance{})
	}
	if err != nil {
		b.Fatal(err)
	}
}
