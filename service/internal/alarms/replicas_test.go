// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/sysmon"
)

// A short loss is no alarm. A majority that stays lost is one, and so is a replica far behind.
func TestReplicaReadings(t *testing.T) {
	var w replicaWatch
	for _, c := range []struct {
		second   int64
		unusable int
		behind   uint64
		want     sysmon.Kind
	}{{0, 1, 0, ""}, {3, 0, 0, ""}, {7, 2, 0, ""}, {8, 2, 0, noMajority}, {9, 0, 5000, ""}, {10, 0, 10_000, replicaBehind}} {
		var got sysmon.Kind
		for _, r := range w.readings(time.Unix(c.second, 0), c.unusable, 8, c.behind) {
			if r.Over {
				got += r.Kind
			}
		}
		if got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A database that hangs is an alarm, and does not clear those that it had.
func TestSilentDatabaseKeepsItsAlarms(t *testing.T) {
	var w replicaWatch
	lost := introspect.Database{Groups: []introspect.DatabaseGroup{{Voters: []banyan.Atom{"a", "b", "c"}, Alive: 1}}}
	for _, c := range []struct {
		err  error
		want []sysmon.Kind
	}{
		{nil, []sysmon.Kind{noMajority}},
		{banyan.ErrTimeout, []sysmon.Kind{noMajority, databaseSilent}},
		{banyan.ErrTimeout, []sysmon.Kind{noMajority, databaseSilent}},
		{banyan.ErrNoProcess, nil},
	} {
		var got []sysmon.Kind
		for _, r := range w.answered(time.Now(), lost, c.err) {
			got = append(got, r.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("after %v: %q, want %q", c.err, got, c.want)
		}
	}
}
