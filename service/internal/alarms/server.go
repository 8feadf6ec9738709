// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

const databaseUnavailable sysmon.Kind = "database is unavailable"

func (s *Set) watchServer() {
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		if err := dbHooks.Unavailable(s.db); err != nil {
			return []sysmon.Reading{{Kind: databaseUnavailable, On: "database", Over: true, Text: err.Error(),
				Advice: "Check that the database server is running and accepts connections. The node resumes automatically."}}
		}
		return nil
	})
}
