// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

func TestTurnWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t, banyantest.With(banyan.WithWorkers(1)))
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(Collector(n, Options{}))
		scrape := func() (ready, longest, total float64) {
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			values := map[string]float64{}
			for _, f := range families {
				values[f.GetName()] = f.Metric[0].GetGauge().GetValue() + f.Metric[0].GetCounter().GetValue()
			}
			return values["banyan_processes_ready"], values["banyan_turn_wait_max_seconds"],
				values["banyan_turn_wait_seconds_total"]
		}
		for range 1000 {
			_, err := banyan.Go(n, func(*banyan.Self) error {
				<-t.Context().Done()
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(5 * time.Millisecond) // the scheduler needs more ticks to start that many turns
		ready, longest, early := scrape()
		if ready == 0 || math.Abs(longest-0.005) > 0.002 || early < ready*0.003 {
			t.Errorf("while the turns start: %v ready, longest %v s, total %v s", ready, longest, early)
		}
		<-time.After(time.Second)
		ready, longest, total := scrape()
		if ready != 0 || longest != 0 || total <= early {
			t.Errorf("while the turns are blocked: %v ready, longest %v s, total %v s", ready, longest, total)
		}
	})
}

func TestWaitCounterSurvivesOverflow(t *testing.T) {
	const step = 1e9 * time.Second
	var counter waitCounter
	var total time.Duration
	for i := 1; i <= 40; i++ {
		total += step
		if got, want := counter.advance(total), float64(i)*step.Seconds(); got != want {
			t.Fatalf("the counter is %v, want %v", got, want)
		}
	}
}
