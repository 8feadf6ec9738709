// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"testing"

	"github.com/banyan-go/banyan/internal/wallclock"
)

func TestClockAlarm(t *testing.T) {
	for setting, want := range map[*wallclock.Setting]string{
		nil:                              "",
		{}:                               "", // a comparison is under way
		{Problem: "off"}:                 "expiry is paused: off",
		{Problem: "off", Excluded: true}: "the node takes no work: off",
	} {
		got := ""
		for _, r := range clockReadings(setting) {
			got += r.Text
		}
		if got != want {
			t.Errorf("%+v raises %q, want %q", setting, got, want)
		}
	}
}
