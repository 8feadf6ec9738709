// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"net/http"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

const requestsFailing sysmon.Kind = "requests are failing"

// The alarm is raised if at least minFailures and failurePercent of the responses in responseSamples, which are about a
// second apart, are server errors. It clears below half of both.
const (
	responseSamples = 60
	minFailures     = 20
	failurePercent  = 5
)

type responseTotals struct{ all, failed int64 }

// responseTotals does not count shed requests as failed, because they have their own alarm.
func (s *Set) responseTotals() (t responseTotals) {
	for status := range s.stats.Responses {
		n := int64(s.stats.Responses[status].Load())
		t.all += n
		if status >= http.StatusInternalServerError {
			t.failed += n
		}
	}
	t.failed -= int64(s.stats.Shed.Load())
	return t
}

func (s *Set) watchResponses() {
	samples := []responseTotals{s.responseTotals()}
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		now := s.responseTotals()
		if !s.ready() { // 503 is expected during the start
			samples[0] = now
			return nil
		}
		if now.failed > samples[len(samples)-1].failed { // a node that forwards its calls sees no commit fail
			placeHooks.CommitsOf(s.placer).ProbeCommits()
		}
		samples = append(samples[max(len(samples)-responseSamples, 0):], now)
		return responseReadings(now.failed-samples[0].failed, now.all-samples[0].all)
	})
}

func responseReadings(failed, all int64) []sysmon.Reading {
	limit := max(minFailures, all*failurePercent/100)
	if failed < limit/2 {
		return nil
	}
	return []sysmon.Reading{{Kind: requestsFailing, On: "http", Over: failed >= limit,
		Text:   fmt.Sprintf("%d of the last %d requests failed with a 5xx status", failed, all),
		Advice: "The log has the errors. If they began with a release, roll it back."}}
}
