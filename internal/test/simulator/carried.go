// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
)

// programKey is the key of a context value that names the program which a client has begun.
type programKey struct{}

// declareCarried affects the whole process, which runs no other scenario.
func declareCarried() service.Option {
	banyan.Carry[string]("program", programKey{})
	return service.With(banyan.WithInterceptor(func(ctx context.Context, _ banyan.Step, next func(context.Context) error) error {
		return next(ctx)
	}))
}

func carriedBy(ctx context.Context) string {
	program, _ := ctx.Value(programKey{}).(string)
	return program
}

// checkCarried checks that an execution has the value of its own program. mu must be held.
func (w *world) checkCarried(e *execution, got string) {
	lineage := w.plan.lineage(e.op)
	want := strconv.Itoa(lineage[len(lineage)-1].ID)
	// Self.Context has no values, and neither has the self of a process that a pause has cost its lease.
	mayLack := slices.ContainsFunc(lineage, func(op *Op) bool { return op.Via != ViaSelf }) || !w.unharmed(e.period.from, now())
	mayLack = mayLack || slices.ContainsFunc(lineage, func(op *Op) bool { return op.Do == Append }) // nor has a batch
	mayLack = mayLack || slices.ContainsFunc(lineage, func(op *Op) bool { return op.Do == Timer })  // or a timer
	if w.scenario.Carries && got != want && (got != "" || !mayLack) {
		w.fail(stateDiffers, append(w.factsOf(e.token), "context value"), "%v has the context value %q, want %q", e, got, want)
	}
}
