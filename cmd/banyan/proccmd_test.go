// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// till is a server to look at.
type till struct{ Paper int }

func TestLookCommands(t *testing.T) {
	n, flags := shop(t)
	worker := func(name string) supervisor.Spec {
		return supervisor.Worker(name, func(context.Context, *banyan.Self) (*till, error) { return &till{7}, nil })
	}
	if _, err := supervisor.New("shop", supervisor.OneForOne, supervisor.Intensity(3, 5e9), worker("till_1"), worker("till_2")).Start(n); err != nil {
		t.Fatal(err)
	}
	if said := try(t, exitPartial, `ALARM .*\n`, flags, "alarms"); !strings.Contains(said, "package sysmon") {
		t.Errorf("a node without a monitor: %s", said)
	}
	sysmon.Start(n)
	try(t, 0, `ALARM .*\n`, flags, "alarms")
	try(t, 0, `NAME .*\ntill_1 +shop@127.0.0.1 +\*main.till +idle .*\n`, flags, "ps", "TILL", "--sort", "name", "-n", "1")
	try(t, 0, `(?s)\[\n  \{\n    "pid": .*"name": "till_2".*\]\n`, flags, "ps", "till_2", "--json")
	try(t, exitUsage, "", flags, "ps", "--sort", "beauty")
	try(t, 0, "shop@127.0.0.1\n└─ shop  \\(one_for_one\\)\n   ├─ till_1\n   └─ till_2\n", flags, "tree")
	try(t, 0, `(?s)pid .*name +till_1\n.*`, flags, "proc", "info", "till_1")
	try(t, 0, "\\{\n  Paper: 7\n\\}\n", flags, "proc", "state", "till_1")
	try(t, exitNotFound, "", flags, "proc", "state", "till_3")
	try(t, exitUsage, "", flags, "proc", "info", "<till>")
	try(t, 0, `.* suspended\n`, flags, "proc", "suspend", "till_1")
	try(t, 0, `(?s).*status +suspended\n.*`, flags, "proc", "info", "till_1")
	try(t, 0, `.* resumed\n`, flags, "proc", "resume", "till_1")
	try(t, 0, `.* killed\n`, flags, "proc", "kill", "till_1")
	try(t, 0, `(?s).*kill of till_1 \(\*main.till .*`, flags, "events")
	try(t, 0, `(?s)NODE .*`, flags, "top")
	try(t, exitNotFound, "", flags, "node", "safe", "other@127.0.0.1")
	try(t, 0, "shop@127.0.0.1 may be restarted\n", flags, "node", "safe", "shop@127.0.0.1")
	if _, err := banyan.SpawnState(n, &till{}, banyan.Name("place/till")); err != nil {
		t.Fatal(err)
	}
	try(t, 0, `(?s).*name +place/till\n.*`, flags, "proc", "info", "place/till")
	try(t, 0, `NAME .*\nplace/till .*\n`, flags, "ps", "place/", "--window", "10ms", "--on", "shop@127.0.0.1")
	try(t, exitUsage, "", flags, "ps", "--window", "1h")
	try(t, exitNotFound, "", flags, "ps", "--on", "other@127.0.0.1")

	_, err := rpc.Start(n, rpc.Func2("shop", "price", func(_ context.Context, what string, n int) (int, error) { return len(what) * n, nil }))
	if err != nil {
		t.Fatal(err)
	}
	try(t, 0, "6\n", flags, "call", "shop:price", `"tea"`, "2")
	try(t, exitUsage, "", flags, "call", "shop")
}

// Each name that ps prints finds its process. The empty name finds none.
func TestOddNames(t *testing.T) {
	n, flags := shop(t)
	for _, name := range []string{"<till>", "two\nlines", `"quoted"`} {
		pid := spawnTill(t, n, name)
		try(t, 0, regexp.QuoteMeta(pid.String())+"\n", flags, "proc", "info", printable(name), "-o", "name")
	}
	if _, err := banyan.SpawnState(n, &till{}); err != nil {
		t.Fatal(err)
	}
	if said := try(t, exitUsage, "", flags, "proc", "kill", ""); !strings.Contains(said, "empty process name") {
		t.Error(said)
	}
}

func spawnTill(t *testing.T, n *banyan.Node, name string) banyan.PID {
	t.Helper()
	if _, err := banyan.SpawnState(n, &till{}, banyan.Name(banyan.Atom(name))); err != nil {
		t.Fatal(err)
	}
	pid, _ := n.Whereis(banyan.Atom(name))
	return pid
}

// A process that ends between the search for its name and the question is followed to its successor.
func TestLookAtSuccessor(t *testing.T) {
	n, flags := shop(t)
	first := spawnTill(t, n, "printer")
	var asked []banyan.PID
	c := withProcess("info", "", nil, lookTries, func(_ context.Context, _ *cobra.Command, _ ops.View, pid banyan.PID) error {
		asked = append(asked, pid)
		if pid != first {
			return nil
		}
		n.Unregister("printer")
		spawnTill(t, n, "printer")
		return ops.ErrNoProcess
	})
	c.SetArgs(append(flags, "printer"))
	if err := c.ExecuteContext(t.Context()); err != nil || len(asked) != 2 {
		t.Errorf("%v after %v", err, asked)
	}
}

// Jsonl is one object in each line. A tree in JSON misses nodes as one in a table does.
func TestJSONLines(t *testing.T) {
	n, flags := shop(t)
	spawnTill(t, n, "till")
	try(t, 0, `\{"pid":.*\}\n`, flags, "proc", "info", "till", "-o", "jsonl")
	try(t, 0, `\{"node":.*\}\n`, flags, "tree", "-o", "jsonl")
	try(t, 0, `(?s)\[\n  \{\n    "node":.*\]\n`, flags, "tree", "-o", "json")
	list := []ops.Tree{{Node: "b@host", Silent: "it is not reached"}}
	if err := printTreesJSON(&strings.Builder{}, format{name: "json"}, list); exitCode(err) != exitPartial {
		t.Errorf("a silent node: %v", err)
	}
}

// A function gets what was typed, or nothing: no rounded number, and no part of a text that is wrong.
func TestArgumentsAreExact(t *testing.T) {
	const huge = "18446744073709551615"
	if v, err := argument(huge); fmt.Sprint(v) != huge || err != nil {
		t.Errorf("%s is %v, %v", huge, v, err)
	}
	for _, text := range []string{"[1]]", `{"a":1}}`, "[1] [2]"} {
		if v, err := argument(text); exitCode(err) != exitUsage || strings.Contains(err.Error(), "%!") {
			t.Errorf("%s is %v, %v", text, v, err)
		}
	}
}

func TestOneIsSingular(t *testing.T) {
	b := ops.Branch{PID: banyan.PID{Node: "a@host", ID: 4}, Restarts: 1, Queue: 1, LeftOut: 1}
	if have, want := remarks(b), "  (restarted 1 time, 1 message queued, 1 more child)"; have != want {
		t.Errorf("%q, want %q", have, want)
	}
}

func TestInfoShowsStateOfMachine(t *testing.T) {
	type door struct{ statem.Machine[string] }
	n, flags := shop(t)
	if _, err := banyan.SpawnState(n, &door{statem.In("locked")}, banyan.Name("door")); err != nil {
		t.Fatal(err)
	}
	try(t, 0, `(?s).*\nstate +locked\n.*`, flags, "proc", "info", "door")
}
