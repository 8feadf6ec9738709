// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// A short loss is no alarm. A majority that stays lost is one, and so is a replica far behind.
func TestReplicaReadings(t *testing.T) {
	var w Replicas
	for _, c := range []struct {
		second   int64
		unusable int
		behind   uint64
		want     string
	}{{0, 1, 0, ""}, {3, 0, 0, ""}, {7, 2, 0, ""}, {8, 2, 0, noMajority}, {9, 0, 5000, ""}, {10, 0, 10_000, replicaBehind}} {
		var got string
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
	var w Replicas
	lost := ops.Database{Groups: []ops.DatabaseGroup{{Voters: []banyan.Atom{"a", "b", "c"}, Alive: 1}}}
	for _, c := range []struct {
		err  error
		want []string
	}{
		{nil, []string{noMajority}},
		{banyan.ErrTimeout, []string{noMajority, databaseSilent}},
		{banyan.ErrTimeout, []string{noMajority, databaseSilent}},
		{banyan.ErrNoProcess, nil},
	} {
		var got []string
		for _, r := range w.Answered(time.Now(), lost, c.err) {
			got = append(got, r.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("after %v: %q, want %q", c.err, got, c.want)
		}
	}
}
