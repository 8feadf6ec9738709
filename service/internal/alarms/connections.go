// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/sysmon"
)

const (
	connectionRelayed  sysmon.Kind = "connection is relayed"
	credentialsInvalid sysmon.Kind = "credentials are invalid"
)

// relayTime is how long a node may depend on relays before that is an alarm.
const relayTime = 30 * time.Second

func (s *Set) watchRelays() {
	var w relayWatch
	s.monitor.AddSource(func(now time.Time) []sysmon.Reading {
		c, _ := nodelocal.Get[clusterhook.Reporter](s.node).Report()
		return w.readings(now, c.Relayed)
	})
}

// relayWatch remembers when all connections were last direct.
type relayWatch struct{ direct time.Time }

func (w *relayWatch) readings(now time.Time, relayed map[string]string) (list []sysmon.Reading) {
	if len(relayed) == 0 || w.direct.IsZero() {
		w.direct = now
	}
	for _, peer := range slices.Sorted(maps.Keys(relayed)) {
		list = append(list, sysmon.Reading{Kind: connectionRelayed, On: peer, Over: now.Sub(w.direct) >= relayTime,
			Text:   fmt.Sprintf("this node reaches %s only through %s", peer, relayed[peer]),
			Advice: "Check the firewall and the routes between the two nodes. Restart no other node until that is fixed."})
	}
	return list
}

func tlsReadings(problem error) []sysmon.Reading {
	if problem == nil {
		return nil
	}
	return []sysmon.Reading{{Kind: credentialsInvalid, On: "tls", Over: true, Text: problem.Error(),
		Advice: "Correct the files of -tls. Do not restart the node before that: it could not connect to the others."}}
}
