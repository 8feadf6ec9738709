// SPDX-License-Identifier: Apache-2.0

package storage

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
)

func TestWithout(t *testing.T) {
	all := []banyan.Atom{"a@x", "b@x", "c@x"}
	nodes := []introspect.DatabaseNode{{Name: "a@x", State: "up"}, {Name: "b@x", State: "up"}}
	for _, c := range []struct {
		group introspect.DatabaseGroup
		want  string
	}{
		{introspect.DatabaseGroup{Voters: all, Alive: 3}, ""},
		{introspect.DatabaseGroup{Voters: all, Alive: 2}, "would have no quorum"},
		{introspect.DatabaseGroup{Voters: all[1:], Alive: 2}, ""},
		{introspect.DatabaseGroup{Voters: all[:1], Alive: 1, Learners: 1}, ""},
		{introspect.DatabaseGroup{Voters: all[:1], Alive: 1}, "have their only replica on this node"},
	} {
		got := without(introspect.Database{Nodes: nodes, Groups: []introspect.DatabaseGroup{c.group}}, "a@x")
		if strings.TrimPrefix(strings.Join(got, ""), "1 of 1 groups of the database ") != c.want {
			t.Errorf("%+v: %q", c.group, got)
		}
	}
}
