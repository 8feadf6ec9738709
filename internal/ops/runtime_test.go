// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// cart is a server with something to see.
type cart struct {
	Owner string
	Items map[string]int
}

type add struct{ What string }

func (m add) Cast(c *cart, _ *banyan.Self) error { c.Items[m.What]++; return nil }

func newCart(owner string) func(context.Context, *banyan.Self) (*cart, error) {
	return func(context.Context, *banyan.Self) (*cart, error) { return &cart{owner, map[string]int{}}, nil }
}

// shop starts a tree of n carts.
func shop(t *testing.T, node *banyan.Node, n int) supervisor.Ref {
	t.Helper()
	items := []supervisor.Item{supervisor.Intensity(10, time.Minute)}
	for i := range n {
		items = append(items, supervisor.Worker(fmt.Sprintf("cart %d", i), newCart(fmt.Sprint("user ", i))))
	}
	ref, err := supervisor.New("shop", supervisor.OneForOne, supervisor.New("carts", supervisor.OneForOne, items...)).Start(node)
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

func TestThroughAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
		sim.Connect("a@sim", "b@sim", "c@sim")
		for _, name := range []string{"a@sim", "b@sim", "c@sim"} {
			shop(t, sim.Node(name), 4)
			sysmon.Start(sim.Node(name))
		}
		b := sim.Node("b@sim")
		ctx := sim.Node("a@sim").Context(t.Context())
		v := ops.Through("gone@sim", b.Name())

		<-time.After(time.Second) // nodes greet each other
		nodes, err := v.Nodes(ctx)
		if err != nil || len(nodes) != 3 {
			t.Fatalf("%+v, %v", nodes, err)
		}
		for _, n := range nodes {
			if n.Silent != "" || n.Processes < 6 || n.In < 0 || !n.Watched || len(n.Links) != 2 || n.Links[0].RoundTrip <= 0 {
				t.Errorf("%+v", n)
			}
		}

		list, err := v.Processes(ctx, ops.ProcessQuery{Filter: "CART", Sort: ops.ByName, Most: 5, Node: b.Name()})
		if err != nil || len(list.Rows) != 4 || list.Matching != 4 || list.Rows[0].Name != "cart 0" || list.Rows[0].Kind != "*ops_test.cart" {
			t.Fatalf("%+v, %v", list, err)
		}
		pid := list.Rows[1].PID
		ref, err := banyan.RefOf[*cart](b, pid)
		if err != nil {
			t.Fatal(err)
		}
		if err := banyan.Cast(b.Context(t.Context()), ref, add{"tea"}); err != nil {
			t.Fatal(err)
		}
		d, err := v.Process(ctx, pid, ops.WithState)
		if err != nil || d.State != "{\n  Items: {\"tea\": 1}\n  Owner: \"user 1\"\n}" || d.Started.IsZero() || len(d.Links) != 1 {
			t.Errorf("%+v, %v", d, err)
		}

		trees, err := v.Trees(ctx, b.Name())
		if err != nil || len(trees) != 1 {
			t.Fatal(trees, err)
		}
		var text []string
		for _, x := range trees[0].Branches {
			text = append(text, fmt.Sprintf("%d %s %s", x.Depth, x.Name, x.Rule))
		}
		if got, want := strings.Join(text, ", "), "0 shop , 1 carts permanent, 2 cart 0 permanent, 2 cart 1 permanent, 2 cart 2 permanent, 2 cart 3 permanent"; got != want {
			t.Errorf("the tree is\n%s, want\n%s", got, want)
		}

		if err := v.Act(ctx, pid, ops.Kill, "a test"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if _, err := v.Process(ctx, pid, 0); !errors.Is(err, ops.ErrNoProcess) {
			t.Errorf("a process that was killed: %v", err)
		}
		trees, err = v.Trees(ctx, b.Name())
		if err != nil || trees[0].Branches[3].Restarts != 1 || trees[0].Branches[1].Recent != 1 {
			t.Errorf("after a restart: %+v, %v", trees, err)
		}
		events, err := v.Events(ctx, b.Name(), 10)
		if err != nil || len(events.Rows) == 0 || events.Rows[0].What != sysmon.Action || !strings.Contains(events.Rows[0].Text, "kill of cart 1") {
			t.Errorf("%+v, %v", events, err)
		}
	})
}

// Both nodes of a link raise the alarm about it, and those of a slow node suffer. Who asks for all alarms gets one for
// each trouble.
func TestOneAlarmForEachTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
		sim.Connect("a@sim", "b@sim", "c@sim")
		for name, links := range map[string][]string{"a@sim": {"b@sim", "c@sim"}, "b@sim": {"a@sim"}, "c@sim": {"a@sim"}} {
			sysmon.Start(sim.Node(name)).AddSource(func(time.Time) (list []sysmon.Reading) {
				for _, on := range links {
					list = append(list, sysmon.Reading{Kind: sysmon.Flapping, On: on, Over: true})
				}
				return append(list, sysmon.Reading{Kind: sysmon.SlowNode, On: name, Text: "slow", Over: name == "b@sim"})
			})
		}
		<-time.After(3 * time.Second)
		ctx, want := sim.Node("a@sim").Context(t.Context()), []string{"link comes and goes a@sim c@sim ", "slow node b@sim b@sim slow; this also affects its connections to: a@sim"}
		check := func(what string, list []sysmon.Alarm, err error) {
			t.Helper()
			var got []string
			for _, a := range list {
				got = append(got, fmt.Sprint(a.Kind, " ", a.Node, " ", a.On, " ", a.Text))
			}
			slices.Sort(got)
			if !slices.Equal(got, want) || err != nil {
				t.Errorf("%s: %q, %v", what, got, err)
			}
		}
		events, err := ops.Through().Events(ctx, "", 0)
		check("all", events.Alarms, err)
		nodes, err := ops.Through().Nodes(ctx)
		var list []sysmon.Alarm
		for _, n := range nodes {
			list = append(list, n.Alarms...)
		}
		check("by node", list, err)
		want = []string{"link comes and goes c@sim a@sim "}
		events, err = ops.Through().Events(ctx, "c@sim", 0)
		check("of one node", events.Alarms, err)
	})
}

func TestSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		sim.Connect("a@sim", "b@sim")
		ctx := sim.Node("a@sim").Context(t.Context())
		<-time.After(time.Second)
		sim.Drop("b@sim", "a@sim")
		began := time.Now()
		nodes, err := ops.Through().Nodes(ctx)
		if err != nil || len(nodes) != 2 {
			t.Fatal(nodes, err)
		}
		if nodes[1].Silent == "" || nodes[1].Processes != -1 || nodes[0].Silent != "" {
			t.Errorf("%+v", nodes)
		}
		if d := time.Since(began); d > 2*ops.NodeTimeout {
			t.Errorf("it took %s", d)
		}
		sim.Heal("b@sim", "a@sim")
	})
}

func TestTablesAndGroups(t *testing.T) {
	n := banyantest.Node(t)
	ctx := n.Context(t.Context())
	table, err := ets.NewSet[string, int](n, "stock")
	if err != nil {
		t.Fatal(err)
	}
	if err := table.Insert("tea", 3); err != nil {
		t.Fatal(err)
	}
	tables, err := ops.Through().Tables(ctx, "")
	if err != nil || len(tables.Rows) != 1 || tables.Rows[0].Name != "stock" || tables.Rows[0].Rows != 1 {
		t.Errorf("%+v, %v", tables, err)
	}
	if _, err := pg.Start(n, pg.Default); err != nil {
		t.Fatal(err)
	}
	ref, err := banyan.Spawn(n, newCart("x"))
	if err != nil {
		t.Fatal(err)
	}
	if err := pg.In[*cart](pg.Default, banyan.Atom("carts")).Join(ctx, ref); err != nil {
		t.Fatal(err)
	}
	groups, err := ops.Through().Groups(ctx, "")
	if err != nil || len(groups.Groups) != 1 || groups.Groups[0].Name != "carts" || groups.Groups[0].Members != 1 {
		t.Errorf("%+v, %v", groups, err)
	}
}

func TestParsePID(t *testing.T) {
	pid := banyan.PID{Node: "shop@host.example.org", ID: 17, Serial: 3, Creation: 1234567890}
	for _, s := range []string{pid.String(), strings.Trim(pid.String(), "<>")} {
		if got, err := ops.ParsePID(s); err != nil || got != pid {
			t.Errorf("%s: %v, %v", s, got, err)
		}
	}
	for _, s := range []string{"", "<>", "cart", "<1.2.3>", "<a@b.1/2>", "<a@b.1.2/x>", "<a@b.1.99999999999/1>"} {
		if pid, err := ops.ParsePID(s); err == nil {
			t.Errorf("%q is %v", s, pid)
		}
	}
}
