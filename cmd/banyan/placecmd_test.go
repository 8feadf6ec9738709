// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

type clock struct{ n int }

type tick struct{}

func (tick) Call(c *clock, _ *banyan.Self) (int, error) {
	c.n++
	return c.n, nil
}

// The list comes from a node that takes part; of another one it is not found.
func TestPlaceList(t *testing.T) {
	needs.Time(t)
	k := newTestCluster(t, "a@127.0.0.1")
	if out, code, err := k.run("place", "ls", "--node", "a@127.0.0.1"); code != exitNotFound || err == nil {
		t.Errorf("of a node that takes no part: %d, %v\n%s", code, err, out)
	}
	node := k.nodes["a@127.0.0.1"]
	ctx := node.Context(t.Context())
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{"a@127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	only := place.Singleton("clock", func(context.Context, *banyan.Self) (*clock, error) { return &clock{}, nil }, place.Unsaved())
	tree := place.Tree("hall", supervisor.OneForOne, place.Child(supervisor.Worker("clock", func(context.Context, *banyan.Self) (*clock, error) {
		return &clock{}, nil
	}), place.Count(2)))
	p, err := place.Start(ctx, k.c["a@127.0.0.1"], d, only, tree)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, err := banyan.Call(ctx, only, tick{}); err != nil {
		t.Fatal(err)
	}
	out, code, err := k.run("place", "ls", "--node", "a@127.0.0.1", "--json")
	var list []map[string]any
	if code != 0 || json.Unmarshal([]byte(out), &list) != nil || len(list) != 4 || list[0]["name"] != "clock" || list[0]["node"] != "a@127.0.0.1" {
		t.Errorf("%d, %v\n%s", code, err, out)
	}
	if out, _, _ := k.run("place", "ls", "--node", "a@127.0.0.1", "-o", "wide"); !strings.Contains(strings.Join(strings.Fields(out), " "), "clock a@127.0.0.1") {
		t.Errorf("as a table:\n%s", out)
	}

	ask := func(args ...string) (string, int) {
		out, code, err := k.run(append(append([]string{"place"}, args...), "--node", "a@127.0.0.1")...)
		if err != nil {
			out += err.Error()
		}
		return out, code
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"explain", "clock"}, 0, "it runs"},
		{[]string{"restart", "hall"}, 0, ""},
		{[]string{"explain", "hall"}, 0, "2 of 2 children run"},
		{[]string{"explain", "hall/clock/1"}, 0, "on a@127.0.0.1"},
		{[]string{"explain", "hall/clock"}, exitFailed, "ask for one"},
		{[]string{"explain", "hall/door"}, exitNotFound, "no such child"},
		{[]string{"explain", "door"}, exitNotFound, "door"},
		{[]string{"stop", "hall/clock/1"}, 0, ""},
		{[]string{"explain", "hall/clock/1"}, 0, "it was stopped manually"},
		{[]string{"stop", "clock"}, exitFailed, "singleton"},
		{[]string{"move", "hall/clock/0", "b@127.0.0.1"}, exitFailed, "no such node"},
		{[]string{"move", "hall/clock/0", "b"}, exitUsage, "invalid node name"},
		{[]string{"move", "hall/clock/0", "a@127.0.0.1"}, 0, ""},
	} {
		out, code := ask(c.args...)
		t.Logf("%v\n%s", c.args, out)
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("place %v: %d\n%s", c.args, code, out)
		}
	}
}

// Many copies of a child share a row, which says how many each node has.
func TestFoldCopies(t *testing.T) {
	list := []placementJSON{{Name: "clock", Node: "a@h", Token: "1"}, {Name: "hall/till/0", Node: "a@h"}, {Name: "hall/till/1", Node: "b@h"}}
	for i := range 12 {
		list = append(list, placementJSON{Name: fmt.Sprint("cart/shard/", i), Node: []string{"", "a@h", "b@h", "b@h"}[i%4]})
	}
	got := foldCopies(list)
	if len(got) != 4 || got[0].Token != "1" || got[2].Name != "hall/till/1" ||
		got[3].Name != "cart/shard/*" || got[3].Node != "3 unplaced, 3 on a@h, 6 on b@h" {
		t.Errorf("%+v", got)
	}
}
