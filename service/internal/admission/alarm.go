// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"cmp"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/sysmon"
)

const overloaded sysmon.Kind = "overloaded"

// Watch raises an alarm while requests are refused.
func (a *Control) Watch(m *sysmon.Monitor) {
	var w overloadWatch
	m.AddSource(func(now time.Time) []sysmon.Reading { return w.readings(now, a.Refused.Load(), a.gauge.High()) })
}

// overloadTime is how long an overload lasts after its last refusal.
const overloadTime = 10 * time.Second

// overloadWatch follows the refusals of one overload.
type overloadWatch struct {
	before, total uint64 // refusals before this overload, and so far
	lastRefusal   time.Time
	throttling    cpu.Throttling
	cause         string // "" unless the node has been throttled
}

func (w *overloadWatch) readings(now time.Time, refused uint64, high bool) []sysmon.Reading {
	if refused != w.total {
		w.total = refused
		w.lastRefusal = now
	}
	if high {
		w.cause = cmp.Or(w.throttling.Describe(), w.cause)
	}
	if now.Sub(w.lastRefusal) > overloadTime {
		w.before = refused
		if !high {
			w.cause = ""
		}
		return nil
	}
	text := fmt.Sprintf("the node is short of CPU, and has refused %d requests with status 503", refused-w.before)
	if w.cause != "" {
		text += ": " + w.cause
	}
	return []sysmon.Reading{{Kind: overloaded, On: "http", Over: true, Text: text, Advice: "Add nodes or CPU, or reduce the load."}}
}
