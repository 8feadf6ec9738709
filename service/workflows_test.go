// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service/internal/alarms"
	"github.com/banyan-go/banyan/sysmon"
	"github.com/banyan-go/banyan/workflow"
)

func TestParkedRunsRaiseOneAlarm(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	broken := workflow.Define("broken", func(r *workflow.Run, _ int) (int, error) { return 0, workflow.Sleep(r, "", 0) })
	cleared := errors.New("raised and cleared")
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := Run(ctx, "parking", alone(t), broken, Start(func(ctx context.Context, s *Service) error {
		m := sysmon.Of(s.Node)
		watcher.Go(func() { alarms.WatchParkedRuns(ctx, m, 100*time.Millisecond) })
		await := func(want int) error {
			for got := -1; got != want && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) { //lint:sleep polls the alarms
				got = 0
				for _, a := range m.Alarms() {
					if a.Kind == "workflow runs are parked" {
						got++
					}
				}
			}
			return ctx.Err()
		}
		call, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		if err := errors.Join(broken.Start(call, "a", 0), broken.Start(call, "b", 0), await(1),
			broken.Of("a").Abandon(call), broken.Of("b").Abandon(call), await(0)); err != nil {
			return err
		}
		return cleared
	}))
	if !errors.Is(err, cleared) {
		t.Errorf("the alarm was not raised and cleared: %v", err)
	}
}
