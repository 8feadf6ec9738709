// SPDX-License-Identifier: Apache-2.0

package latency

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func observe(r *Recorder, l Labels, took time.Duration, times int) {
	for range times {
		r.Observe(l, time.Now().Add(-took))
	}
}

func TestDisabledRecorderRecordsNothing(t *testing.T) {
	var r Recorder
	r.Observe(Labels{Operation: Commit}, r.Start())
	if recent, _ := r.Recent(); len(r.All())+len(recent) > 0 {
		t.Error(r.All(), recent)
	}
}

func TestLabelsAreBounded(t *testing.T) {
	var r Recorder
	for i := range 10 * MaxSeries {
		observe(&r, Labels{Call, "cart", strconv.Itoa(i)}, 0, 1)
	}
	observe(&r, Labels{Operation: HTTP, Name: "GET /\xff"}, 0, 2)
	observe(&r, Labels{Operation: HTTP, Name: "GET /\xfe"}, 0, 1)
	counts := map[Labels]uint64{}
	for _, s := range r.All() {
		counts[s.Labels] = s.Count()
	}
	other, route := counts[Labels{Call, Other, Other}], counts[Labels{Operation: HTTP, Name: "GET /?"}]
	if len(counts) != MaxSeries+2 || other != 9*MaxSeries || route != 3 {
		t.Errorf("%d series, %d other calls, %d requests", len(counts), other, route)
	}
}

func TestRecentQuantiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Recorder
		r.Enable()
		l := Labels{Operation: Commit, Name: "cart"}
		observe(&r, l, time.Minute, 1000)
		<-time.After(window)
		if old, _ := r.Recent(); old[0].Quantile(0.5) != 10*time.Second {
			t.Errorf("median %v, want the highest bound", old[0].Quantile(0.5))
		}
		observe(&r, l, 10*time.Millisecond, 240)
		observe(&r, l, time.Second, 60)
		<-time.After(window)
		list, period := r.Recent()
		node := Report{Series: list, Period: period}
		total := Merge([]Report{node, node})[0]
		p40, p90 := total.Quantile(0.4), total.Quantile(0.9)
		if total.Rate != 20 || p40 != 7500*time.Microsecond || p90 != 750*time.Millisecond {
			t.Errorf("rate %v, p40 %v, p90 %v", total.Rate, p40, p90)
		}
	})
}
