// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

func TestWarningThresholds(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	certificate := func(age, left time.Duration) []sysmon.Reading {
		return certificateReadings(&x509.Certificate{NotBefore: now.Add(-age), NotAfter: now.Add(left)}, now)
	}
	for want, cases := range map[bool][][]sysmon.Reading{
		true: {responseReadings(20, 400),
			certificate(300*day, 13*day), certificate(day, time.Hour), certificate(day, -time.Hour)},
		false: {responseReadings(19, 19),
			responseReadings(40, 1000), certificate(300*day, 15*day), certificate(16*time.Hour, 8*time.Hour)},
	} {
		for i, list := range cases {
			if raised := len(list) == 1 && list[0].Over; raised != want {
				t.Errorf("case %d: got %v, want an alarm: %v", i, list, want)
			}
		}
	}
}
