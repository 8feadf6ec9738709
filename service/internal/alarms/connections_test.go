// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"testing"
	"time"
)

func TestOnlyALastingRelayIsAnAlarm(t *testing.T) {
	var w relayWatch
	began := time.Now()
	relayed := map[string]string{"b@h": "c@h"}
	for _, step := range []struct {
		at      time.Duration
		relayed map[string]string
		raised  bool
	}{
		{0, relayed, false},
		{relayTime / 2, nil, false},
		{relayTime, relayed, false},
		{2 * relayTime, relayed, true},
	} {
		list := w.readings(began.Add(step.at), step.relayed)
		if raised := len(list) > 0 && list[0].Over; raised != step.raised {
			t.Errorf("after %v: got %+v", step.at, list)
		}
	}
}
