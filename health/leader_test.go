// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/introspect"
)

// leaderless is a database whose group has a majority, and knows no leader until some time.
type leaderless struct {
	introspect.Storage
	until time.Time
}

func (l leaderless) Database(context.Context, banyan.Atom) (introspect.Database, error) {
	g := introspect.DatabaseGroup{Voters: []banyan.Atom{"a@sim", "b@sim", "c@sim"}, Alive: 2}
	if time.Now().After(l.until) {
		g.Leader = "c@sim"
	}
	return introspect.Database{Groups: []introspect.DatabaseGroup{g}}, nil
}

// A link that comes back at once leaves the node ready. A leader that stays away does not.
func TestReadyWaitsForLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		for away, want := range map[time.Duration]int{350 * time.Millisecond: 0, time.Second: 1} {
			o := health.Options{Storage: leaderless{until: time.Now().Add(away)}}
			if got := health.Ready(n.Context(t.Context()), n, o); len(got) != want {
				t.Errorf("without a leader for %s: %q", away, got)
			}
		}
	})
}
