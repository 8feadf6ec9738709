// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/metrics"
)

// leaderless is a database whose group has a majority, and knows no leader until some time.
type leaderless struct {
	store
	until time.Time
}

func (l leaderless) Database(context.Context, banyan.Atom) (introspect.Database, error) {
	g := introspect.DatabaseGroup{Voters: []banyan.Atom{"a@sim", "b@sim", "c@sim"}, Alive: 2}
	if time.Now().After(l.until) {
		g.Leader = "c@sim"
	}
	return introspect.Database{Groups: []introspect.DatabaseGroup{g}}, nil
}

// A group whose leader is back at once can be used. One whose leader stays away cannot.
func TestScrapeWaitsForLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		for away, want := range map[time.Duration]string{350 * time.Millisecond: "0", time.Second: "1"} {
			h := metrics.Handler(n, metrics.Options{Storage: leaderless{until: time.Now().Add(away)}})
			expectLines(t, h, `banyan_db_groups{state="unusable"} `+want)
		}
	})
}
