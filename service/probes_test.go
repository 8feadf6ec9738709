// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/harness"
)

func TestServiceWithoutAPortIsNotHealthyWhileItStarts(t *testing.T) {
	t.Parallel()
	summary := func(ctx context.Context) string {
		health, err := ops.Through().Health(ctx)
		if err != nil {
			return err.Error()
		}
		return health.Verdict().Summary
	}
	var whileStarting string
	start := func(ctx context.Context, _ *Service) error {
		whileStarting = summary(ctx)
		return nil
	}
	n := startNode(t, parts{start: []func(context.Context, *Service) error{start}}, alone(t)...)
	n.ready()
	if !strings.Contains(whileStarting, "1 node is not ready") {
		t.Errorf("during the start, the verdict is %q", whileStarting)
	}
	harness.Check(t, n.stop())
}
