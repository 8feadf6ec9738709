// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/introspect"
)

// databaseOfThree is what a sees while it hears so many of the nodes a, b and c.
func databaseOfThree(alive int) introspect.Database {
	names := []banyan.Atom{"a", "b", "c"}
	d := introspect.Database{Groups: []introspect.DatabaseGroup{{Leader: "a", Voters: names, Alive: alive}}}
	for i, name := range names {
		d.Nodes = append(d.Nodes, introspect.DatabaseNode{Name: name, State: "up", Stores: 1})
		if i >= alive {
			d.Nodes[i].Silent = time.Minute
		}
	}
	return d
}

func TestVerdict(t *testing.T) {
	const noIntrospect = "the node does not import package introspect, or runs another version"
	with := func(c introspect.Node) []introspect.Node {
		c.Name = "c"
		return []introspect.Node{{Name: "a"}, {Name: "b"}, c}
	}
	for _, c := range []struct {
		health
		want verdict
	}{
		{health{nodes: with(introspect.Node{}), database: databaseOfThree(3)}, verdict{"good", "The cluster is healthy"}},
		{health{nodes: with(introspect.Node{State: "left", Silent: "gone"})}, verdict{"good", "The cluster is healthy"}},
		{health{nodes: with(introspect.Node{State: "down", Silent: "gone"})}, verdict{"warn", "1 node does not answer"}},
		{health{nodes: with(introspect.Node{Silent: noIntrospect})}, verdict{"warn", "1 node cannot be observed"}},
		{health{database: databaseOfThree(2)}, verdict{"warn", "1 node does not answer"}},
		{
			health{alarms: 2, nodes: with(introspect.Node{Silent: "timeout"}), database: databaseOfThree(2)},
			verdict{"bad", "2 alarms, and 1 node does not answer"},
		},
		{health{database: databaseOfThree(1)}, verdict{"bad", "The database has no quorum, and 2 nodes do not answer"}},
		{health{databaseErr: banyan.ErrTimeout}, verdict{"warn", "The database could not be asked"}},
		{health{splits: 1}, verdict{"warn", "Some nodes do not see each other"}},
	} {
		if got := c.verdict(); got != c.want {
			t.Errorf("got %v, want %v", got, c.want)
		}
	}
}

type fixedDatabase struct {
	largeStorage
	database introspect.Database
}

func (s fixedDatabase) Database(context.Context, banyan.Atom) (introspect.Database, error) {
	return s.database, nil
}

// Only one of three nodes has started again, so the cluster knows no other.
func TestOverviewOfALoneNodeWithoutQuorum(t *testing.T) {
	n := banyantest.Node(t)
	if _, err := banyan.SpawnState(n, &secretive{}, banyan.Name(databaseFeature)); err != nil {
		t.Fatal(err)
	}
	h := New(n, Options{Storage: fixedDatabase{largeStorage{Provider: entityview.Provide(largeSource{})}, databaseOfThree(1)}})
	says(t, h, "/", 200, "The database has no quorum, and 2 nodes do not answer")
}

func TestDatabaseWhoseTablesCannotBeListedIsNotHealthy(t *testing.T) {
	d := databaseOfThree(3)
	d.NoTables = "timeout"
	h := New(banyantest.Node(t), Options{Storage: fixedDatabase{database: d}})
	says(t, h, "/database", 200, "The database does not answer reads")
}

func TestTextOfAnyScriptIsShownAsStored(t *testing.T) {
	for text, want := range map[string]string{
		"می\u200cخواهم": "می\u200cخواهم", "👩\u200d💻": "👩\u200d💻", "co\u00adop": "co\u00adop",
		"a\u202eb\x1b": "a\ufffdb\ufffd", "a\u200bb": "a\ufffdb",
	} {
		if got := clean(text); got != want {
			t.Errorf("%q is shown as %q", text, got)
		}
	}
}
