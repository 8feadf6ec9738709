// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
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

// statusClientGone is counted, as nginx logs it, for a request that failed because its client had given up.
const statusClientGone = 499

// countResponses counts the statuses of h, and a panic as 500. It must run inside withLimits.
func (s *Service) countResponses(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusInternalServerError
		defer func() {
			if status < len(s.stats.Responses) {
				s.stats.Responses[status].Add(1)
			}
		}()
		h(w, r)
		x := w.(*exchange)
		status = cmp.Or(int(x.status.Load()), http.StatusOK)
		if gone := x.abandoned || r.Context().Err() != nil; gone && status > http.StatusInternalServerError {
			status = statusClientGone
		}
	})
}

type responseTotals struct{ all, failed int64 }

// responseTotals does not count shed requests as failed, because they have their own alarm.
func (s *Service) responseTotals() (t responseTotals) {
	for status := range s.stats.Responses {
		n := int64(s.stats.Responses[status].Load())
		t.all += n
		if status >= http.StatusInternalServerError {
			t.failed += n
		}
	}
	t.failed -= int64(s.admission.refused.Load())
	return t
}

func (s *Service) watchResponses(m *sysmon.Monitor) {
	samples := []responseTotals{s.responseTotals()}
	m.AddSource(func(time.Time) []sysmon.Reading {
		now := s.responseTotals()
		if !s.ready.Load() { // 503 is expected during the start
			samples[0] = now
			return nil
		}
		if now.failed > samples[len(samples)-1].failed { // a node that forwards its calls sees no commit fail
			placeHooks.CommitsOf(s.Placer).ProbeCommits()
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
