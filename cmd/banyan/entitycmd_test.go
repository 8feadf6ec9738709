// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

func init() { banyan.RegisterCall[tick]("entity_test_tick") }

// Entities are listed with how busy they are; of one key it is said where it is, awake or not.
func TestEntityCommands(t *testing.T) {
	needs.Time(t)
	k := newTestCluster(t, "a@127.0.0.1")
	ask := func(args ...string) (string, int) {
		out, code, err := k.run(append(append([]string{"entity"}, args...), "--node", "a@127.0.0.1")...)
		if err != nil {
			out += err.Error()
		}
		t.Logf("entity %v: %d\n%s", args, code, out)
		return out, code
	}
	if out, code := ask("ls"); code != exitNotFound {
		t.Errorf("of a node that takes no part: %d\n%s", code, out)
	}
	node := k.nodes["a@127.0.0.1"]
	ctx := node.Context(t.Context())
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{"a@127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	clocks := place.Entities("clock", func(context.Context, *banyan.Self) (*clock, error) { return &clock{}, nil }, place.Unsaved(), place.Shards(3))
	p, err := place.Start(ctx, k.c["a@127.0.0.1"], d, clocks)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	var end context.CancelFunc
	ctx, end = context.WithCancel(ctx)
	defer end()
	busy := make(chan struct{})
	for _, key := range []string{"wall", "tower\x1b[2J"} {
		if _, err := banyan.Call(ctx, clocks.Of(key), tick{}); err != nil {
			t.Fatal(err)
		}
	}
	go func() {
		defer close(busy)
		for ctx.Err() == nil {
			_, _ = banyan.Call(ctx, clocks.Of("wall"), tick{}) // until it is over
		}
	}()
	out, code := ask("ls", "--json")
	var list []struct {
		Awake, Starts int
		Nodes         []struct{ Shards int }
		Hottest       []struct {
			Key  string
			Rate float64 `json:"messages_per_second"`
		}
	}
	if code != 0 || json.Unmarshal([]byte(out), &list) != nil || len(list) != 1 || list[0].Awake != 2 || list[0].Starts != 2 ||
		len(list[0].Nodes) != 1 || list[0].Nodes[0].Shards != 3 || len(list[0].Hottest) != 1 || list[0].Hottest[0].Key != "wall" || list[0].Hottest[0].Rate < 10 {
		t.Errorf("%d\n%s", code, out)
	}
	end()
	<-busy
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"ls"}, 0, "clock"},
		{[]string{"ls", "-o", "wide"}, 0, "2 on a@127.0.0.1"},
		{[]string{"ls", "-n", "101"}, exitUsage, "0 to 100"},
		{[]string{"get", "clock/wall"}, 0, "it is awake"},
		{[]string{"get", "clock/kitchen"}, 0, "it sleeps"},
		{[]string{"get", "clock", "kitchen", "-o", "name"}, 0, "a@127.0.0.1"},
		{[]string{"get", "clock/tower\x1b[2J"}, 0, "it is awake"},
		{[]string{"get", "clock"}, exitUsage, "KIND/KEY"},
		{[]string{"get", "watch/wall"}, exitNotFound, "watch"},
		{[]string{"get", "clock/" + strings.Repeat("x", 201)}, exitFailed, "1 to 200 bytes"},
	} {
		if out, code := ask(c.args...); code != c.code || !strings.Contains(out, c.says) || strings.Contains(out, "\x1b") {
			t.Errorf("entity %q: %d\n%s", c.args, code, out)
		}
	}
	if out, code, _ := k.run("place", "explain", "clock/wall", "--node", "a@127.0.0.1"); code != 0 || !strings.Contains(out, "it is awake, in shard") {
		t.Errorf("place explain: %d\n%s", code, out)
	}
}
