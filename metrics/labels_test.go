// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/sysmon"
)

// Names that differ only in bytes that are no UTF-8 get one label. Two series with it would fail the whole scrape.
func TestNamesBecomeEqual(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, r := banyantest.Node(t), prometheus.NewRegistry()
		sysmon.Start(n).AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: "t\xfcr", Over: true}, {Kind: "t\xf6r", Over: true}}
		})
		<-time.After(2 * time.Second)
		kinds := []ops.EntityFigures{{Kind: "b\xe4r", Awake: 1}, {Kind: "b\xf6r", Awake: 1}}
		opsfake.Serve(t, n, ops.PlaceFeature, &opsfake.Place{Kinds: kinds})
		r.MustRegister(metrics.Collector(n, metrics.Options{}))
		expectLines(t, promhttp.HandlerFor(r, promhttp.HandlerOpts{}), `banyan_alarms{kind="t?r"} 2`, `banyan_entities_awake{kind="b?r"} 2`)
	})
}

// The series of a node go with its link.
func TestPeerGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		n := sim.Node("a@sim")
		banyantest.NewProbe(t, n).Monitor(banyantest.NewProbe(t, sim.Node("b@sim")).PID())
		<-time.After(time.Second)
		h := metrics.Handler(n, metrics.Options{})
		expectLines(t, h, `banyan_link_queued_bytes{peer="b@sim"} 0`)
		sim.Kill("b@sim")
		<-time.After(5 * time.Minute)
		if strings.Contains(expectLines(t, h), "b@sim") {
			t.Error("its series stay")
		}
	})
}
