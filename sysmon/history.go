// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/measure"
)

// measures are all of them. A rate is joined to its mean, anything else to its highest value: a peak must stay visible.
var measures = [...]struct {
	measure.Measure
	mean bool
}{{measure.Received, true}, {measure.Sent, true}, {measure.Waiting, false}, {measure.Lost, true}, {measure.Busy, true}, {measure.Collecting, true}, {measure.Delay, false}, {measure.Heap, false}, {measure.Goroutines, false},
	{measure.Processes, false}, {measure.Traffic, true}, {measure.TurnWait, false}}

// moment is what was measured at one time, in the order of measures.
type moment struct {
	at     time.Time
	values [len(measures)]float32
}

// unknown are values of which none is known.
var unknown = func() (v [len(measures)]float32) {
	for i := range v {
		v[i] = -1
	}
	return v
}()

func (m *moment) set(what measure.Measure, v float64) {
	for i := range measures {
		if measures[i].Measure == what {
			m.values[i] = float32(v)
		}
	}
}

// How long moments are remembered: each one for ten minutes, then one for each ten seconds.
const (
	fineTime   = 10 * time.Minute
	coarseTime = 2 * time.Hour
	coarseStep = 10 * time.Second
)

// remembered are moments, the newest last.
type remembered struct{ fine, coarse []moment }

func (r *remembered) add(m moment) {
	if n := len(r.fine); n > 0 {
		if old, now := r.fine[n-1].at.Truncate(coarseStep), m.at.Truncate(coarseStep); now.After(old) {
			i, _ := slices.BinarySearchFunc(r.fine, old, func(m moment, t time.Time) int { return m.at.Compare(t) })
			r.coarse = keep(r.coarse, moment{old, join(r.fine[i:])}, coarseTime)
		}
	}
	r.fine = keep(r.fine, m, fineTime)
}

// keep adds a moment and forgets old ones: many at a time, so that not all are moved each time.
func keep(list []moment, m moment, age time.Duration) []moment {
	if len(list) == cap(list) && len(list) > 0 && m.at.Sub(list[0].at) > age+age/8 {
		i, _ := slices.BinarySearchFunc(list, m.at.Add(-age), func(m moment, t time.Time) int { return m.at.Compare(t) })
		list = slices.Delete(list, 0, i)
	}
	return append(list, m)
}

// join makes one of several.
func join(list []moment) [len(measures)]float32 {
	all := unknown
	for i := range measures {
		n := 0
		for _, m := range list {
			switch v := m.values[i]; {
			case v < 0:
			case n == 0:
				all[i] = v
				n++
			case measures[i].mean:
				all[i] += v
				n++
			default:
				all[i] = max(all[i], v)
			}
		}
		if measures[i].mean && n > 1 {
			all[i] /= float32(n)
		}
	}
	return all
}

// last gives what is remembered of the time before now, in so many steps.
func (r *remembered) last(now time.Time, window time.Duration, steps int) measure.History {
	window = min(max(window, time.Duration(steps)*time.Second), coarseTime)
	h := measure.History{Step: window / time.Duration(steps)}
	h.End = now.Truncate(h.Step)
	from := r.fine
	if window > fineTime {
		from = r.coarse
	}
	h.Series = make([]measure.Series, len(measures))
	for i := range measures {
		h.Series[i] = measure.Series{Measure: measures[i].Measure, Values: make([]float64, steps)}
	}
	at := 0
	for i := range steps {
		begin := h.End.Add(time.Duration(i-steps) * h.Step)
		for at < len(from) && from[at].at.Before(begin) {
			at++
		}
		first := at
		for at < len(from) && from[at].at.Before(begin.Add(h.Step)) {
			at++
		}
		for k, v := range join(from[first:at]) {
			h.Series[k].Values[i] = float64(v)
		}
	}
	return h
}

// maxSteps bounds a History.
const maxSteps = 1000

// History returns the node's metrics for the last window, divided into the given number of steps (1 to 1,000). A step
// is at least one second. The monitor keeps ten minutes at a resolution of one second, and two hours at ten seconds.
func (internals) History(m *Monitor, window time.Duration, steps int) measure.History {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.past.last(time.Now(), window, min(max(steps, 1), maxSteps))
}
