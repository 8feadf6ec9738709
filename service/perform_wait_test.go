// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/internal/gateway"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

func TestJobsWithoutAWorkerAreVisible(t *testing.T) {
	inElixir := service.Perform[string]("Shop.Absent")
	var ranInGo atomic.Int32
	jobs := place.Jobs("partly absent", func(ctx context.Context, language string) error {
		if language == "Elixir" {
			return inElixir(ctx, language)
		}
		ranInGo.Add(1)
		return nil
	}, place.MaxAttempts(1))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		node := c.Service(0).Node
		monitor := sysmon.Start(node)
		gateway.WatchWorkers(node, monitor)
		for _, language := range []string{"Elixir", "Elixir", "Elixir", "Go"} {
			if err := jobs.Enqueue(c.On(0), language); err != nil {
				t.Fatal(err)
			}
		}
		c.Pass(time.Minute + 3*time.Second)

		stats, err := ops.PlaceAt(node.Name()).Jobs(c.On(0))
		if err != nil || len(stats) != 1 || stats[0].Waiting != 3 || stats[0].Running != 0 || stats[0].Oldest < time.Minute {
			t.Errorf("got %+v, %v", stats, err)
		}
		if alarms := monitor.Alarms(); !slices.ContainsFunc(alarms, func(a sysmon.Alarm) bool { return a.On == "Shop.Absent" }) {
			t.Errorf("the alarms are %+v", alarms)
		}
		if ranInGo.Load() != 1 {
			t.Error("the job that needs no worker has not run")
		}
	}, jobs)
}
