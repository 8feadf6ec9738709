// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

func TestWorkflowRunIsOneTrace(t *testing.T) {
	check := conformance.Check
	const approval workflow.Signal[int] = "approval"
	work := func(context.Context, int) (int, error) { return 0, nil }
	ship := workflow.Define("ship", func(r *workflow.Run, _ int) (int, error) { return workflow.Step(r, "label", work, 0) })
	order := workflow.Define("order", func(r *workflow.Run, _ int) (int, error) {
		_, _ = workflow.Step(r, "charge", work, 0) // none of these fails
		_ = workflow.Sleep(r, "pause", time.Millisecond)
		_, _ = workflow.Step(r, "ask", work, 0)
		_, _ = workflow.Await(r, approval, 0)
		_, _ = workflow.Step(r.Scope("tea"), "pack", work, 0)
		_, _ = workflow.Step(r.Scope("jam"), "pack", work, 0)
		_, _ = workflow.Child(r, "ship", ship, 0)
		return workflow.Step(r, "thank", work, 0)
	})
	recorder := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
	dir := t.TempDir()
	args := append(conformance.NodeArgs(t), "-node", "a@127.0.0.1", "-meet", dir+"/meet", "-data", dir, "-log-level", "error")
	s, err := service.Open(t.Context(), "shop", args, order, ship, service.With(banyan.WithInterceptor(Interceptor(provider))))
	check(t, err)
	defer s.Close()
	ctx, cancel := context.WithTimeout(s.Context(t.Context()), 2*time.Minute)
	defer cancel()

	buyer, root := provider.Tracer("test").Start(ctx, "buy")
	check(t, order.Start(buyer, "1", 0))
	root.End()
	for info, err := range order.Of("1").Watch(ctx) { // so that the signal is what wakes the run
		check(t, err)
		if len(info.Steps) == 4 && info.Status == workflow.Waiting {
			break
		}
	}
	approver, other := provider.Tracer("test").Start(ctx, "approve")
	check(t, approval.Send(approver, order.Of("1"), 1))
	other.End()
	_, err = order.Wait(ctx, "1")
	check(t, err)

	var steps []string
	for _, span := range recorder.Started() {
		name, isStep := strings.CutPrefix(span.Name(), "step ")
		if isStep {
			steps = append(steps, name)
		}
		if (isStep || strings.HasPrefix(name, "process workflow/")) && span.Parent().TraceID() != root.SpanContext().TraceID() {
			t.Errorf("span %q is in another trace", span.Name())
		}
	}
	if want := []string{"order/charge", "order/ask", "order/pack", "order/pack", "ship/label", "order/thank"}; !slices.Equal(steps, want) {
		t.Errorf("steps %q, want %q", steps, want)
	}
}
