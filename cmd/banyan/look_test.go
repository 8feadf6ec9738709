// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
)

func TestTree(t *testing.T) {
	pid := banyan.PID{Node: "a@host", ID: 4, Serial: 1}
	list := []ops.Tree{{Node: "a@host", Others: 2, Branches: []ops.Branch{
		{Name: "shop", PID: pid, Supervisor: true, Strategy: "one_for_one", Recent: 1, Intensity: 3, Period: 5 * time.Second},
		{Depth: 1, Name: "carts", PID: pid, Supervisor: true, Strategy: "dynamic", LeftOut: 7},
		{Depth: 2, Name: "cart\x1b", PID: pid, Restarts: 2, Queue: 9},
		{Depth: 1, Name: "till", Status: "restarting"},
		{Name: "other", PID: pid}}}, {Node: "b@host", Silent: "it is not reached"}}
	var b strings.Builder
	err := printTrees(&b, list)
	want := `a@host
├─ shop  (one_for_one, 1 of 3 restarts in 5s)
│  ├─ carts  (dynamic, 7 more children)
│  │  └─ "cart\x1b"  (restarted 2 times, 9 messages queued)
│  └─ till  (restarting)
└─ other
   and 2 processes not supervised on this node
`
	if b.String() != want || exitCode(err) != exitPartial || !strings.Contains(err.Error(), "b@host: it is not reached") {
		t.Errorf("%v, and\n%s\nwant\n%s", err, b.String(), want)
	}
}

// The shards of entities are hundreds: the tree shows the first, and each with a remark.
func TestTreeFolds(t *testing.T) {
	pid := banyan.PID{Node: "a@host", ID: 4, Serial: 1}
	list := []ops.Branch{{Name: "place", PID: pid, Supervisor: true}}
	for i := range 40 {
		shard := ops.Branch{Depth: 2, Name: fmt.Sprintf("cart/shard/%d", i), PID: pid}
		if i == 20 {
			shard.Restarts = 3
		}
		list = append(list, ops.Branch{Depth: 1, Name: "keeper", PID: pid, Supervisor: true}, shard)
	}
	for i := range maxAlike {
		list = append(list, ops.Branch{Depth: 1, Name: fmt.Sprintf("worker %d", i), PID: pid})
	}
	var b strings.Builder
	if err := printTrees(&b, []ops.Tree{{Node: "a@host", Branches: fold(list)}}); err != nil {
		t.Fatal(err)
	}
	want := `a@host
└─ place
   ├─ keeper
   │  └─ cart/shard/0
   ├─ and 19 more like it
   ├─ keeper
   │  └─ cart/shard/20  (restarted 3 times)
   ├─ keeper
   │  └─ cart/shard/21
   ├─ and 18 more like it
   ├─ worker 0
`
	if !strings.HasPrefix(b.String(), want) || strings.Count(b.String(), "worker") != maxAlike {
		t.Errorf("have\n%s\nwant it to begin with\n%s", b.String(), want)
	}
}

// Without a majority the nodes' table looks as if all were well: a line says that it is not.
func TestLeaderless(t *testing.T) {
	st := db.Status{Groups: []db.GroupStatus{{Group: 1, Leader: 2}, {Group: 2, Leader: 1}}}
	if why := leaderless(st); why != "" {
		t.Error(why)
	}
	st.Groups[1].Leader = 0
	if why := leaderless(st); !strings.HasPrefix(why, "1 of 2 groups of the database are unavailable") {
		t.Errorf("%q", why)
	}
}

func TestArguments(t *testing.T) {
	for text, want := range map[string]any{"3": int64(3), "2.5": 2.5, `"tea"`: "tea", "true": true, "tea": banyan.Atom("tea"), ":ok": banyan.Atom("ok"), "null": banyan.Atom("nil")} {
		if v, err := argument(text); v != want || err != nil {
			t.Errorf("%s is %#v, %v; want %#v", text, v, err, want)
		}
	}
	if _, err := argument(`{"a":`); exitCode(err) != exitUsage {
		t.Errorf("half an object: %v", err)
	}
}
