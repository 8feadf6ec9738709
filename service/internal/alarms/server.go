// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/sysmon"
)

const (
	databaseUnavailable sysmon.Kind = "database is unavailable"
	commitsLost         sysmon.Kind = "commits were lost"
)

// lossShown is how long commitsLost stays raised. Nothing that an operator does would clear it.
const lossShown = time.Hour

func (s *Set) watchServer() {
	s.monitor.AddSource(func(now time.Time) (list []sysmon.Reading) {
		if err := dbHooks.Unavailable(s.db); err != nil {
			list = append(list, sysmon.Reading{Kind: databaseUnavailable, On: "database", Over: true, Text: err.Error(),
				Advice: outageAdvice(err)})
		}
		if at := dbHooks.CommitsLostAt(s.db); at != nil && now.Sub(*at) < lossShown {
			list = append(list, sysmon.Reading{Kind: commitsLost, On: "database", Over: true,
				Text: "at " + at.UTC().Format(time.RFC3339) + " the database server lacked commits that it had acknowledged",
				Advice: "A standby that was behind was promoted, or the database was restored. Reconcile the calls and jobs " +
					"from just before that, and keep the former primary's data. Synchronous replication prevents such a loss."})
		}
		if err := dbHooks.ServerHealth(s.db).Credentials; err != nil {
			list = append(list, sysmon.Reading{Kind: credentialsInvalid, On: "database", Over: true, Text: err.Error(),
				Advice: "Correct the files that -postgres names, or finish the rotation on the server. " +
					"Do not restart the node before that."})
		}
		return list
	})
}

func outageAdvice(err error) string {
	switch {
	case errors.Is(err, external.ErrNoStandby):
		return "The server is running. Start its synchronous standby, or change synchronous_standby_names."
	case errors.Is(err, external.ErrLogin):
		return "The server or its pooler is running, but refuses the login. Correct the user and password of -postgres, " +
			"or finish their rotation on the server."
	case errors.Is(err, external.ErrSuperseded):
		return "Stop the former primary, and check that -postgres leads to the new one. If the promotion was a mistake, " +
			"stop the promoted server and all nodes instead, and start the nodes again."
	}
	return "Check that the database server is running and accepts connections. The node resumes automatically."
}
