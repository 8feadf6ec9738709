// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestMain: the test's program is the nodes, too.
func TestMain(m *testing.M) {
	if os.Getenv("FLEET_NODE") != "" {
		main()
		return
	}
	flag.Parse()
	os.Exit(m.Run())
}

// fleet is three nodes, each a process.
type fleet struct {
	*harness.Cluster
	t      *testing.T
	nodes  map[string]*harness.Node
	groups map[string]int // of the nodes' processes; nil: that of this process
}

func (f *fleet) start(name string) {
	f.t.Helper()
	cmd := f.Command
	if f.groups != nil {
		cmd.User = &harness.User{GID: f.groups[name]}
	}
	harness.Check(f.t, f.nodes[name].Start(cmd))
}

func newFleet(t *testing.T, groups map[string]int) *fleet {
	c, err := harness.New(t).NewCluster(harness.Self().WithEnv("FLEET_NODE=1"), 3, "a-secret-of-this-test")
	harness.Check(t, err)
	c.Seeds = 0 // main lists the nodes
	f := &fleet{c, t, map[string]*harness.Node{"a": c.Nodes[0], "b": c.Nodes[1], "c": c.Nodes[2]}, groups}
	for n := range f.nodes {
		f.start(n)
	}
	for n := range f.nodes {
		f.ask(n, "GET", "/ready")
	}
	return f
}

// ask sends a request until it is answered or may have been carried out.
func (f *fleet) ask(node, method, path string) (got map[string]any) {
	f.t.Helper()
	harness.Check(f.t, f.Await(f.t.Context(), node, func(context.Context) error {
		got = nil
		status, err := f.nodes[node].Do(method, path, &got)
		if _, answered := errors.AsType[*harness.StatusError](err); answered && status == 0 {
			f.t.Fatal("the response is not JSON: ", err)
		}
		if got["maybe"] == true {
			return nil
		}
		return err
	}))
	return got
}

// What was answered is there, whatever node ends, and all of them; what was to be done later is done.
func TestFleet(t *testing.T) {
	needs.Time(t)
	f := newFleet(t, nil)
	names := []string{"a", "b", "c"}
	value := 0
	add := func(node string) {
		t.Helper()
		got := f.ask(node, "POST", "/device/door/add")
		if got["maybe"] == true { // it was on its way when its node ended
			value = int(f.ask(node, "GET", "/device/door")["value"].(float64))
			return
		}
		value++
		if got["value"] != float64(value) {
			t.Fatalf("%v, want %d", got, value)
		}
	}
	for _, n := range names {
		f.ask(n, "GET", "/ready")
		add(n)
	}
	where := f.ask("a", "GET", "/where/door")["node"].(string)[:1]
	other := map[string]string{"a": "b", "b": "c", "c": "a"}[where]
	f.nodes[where].Kill()
	add(other)
	add(other)
	f.start(where)
	f.ask(where, "GET", "/ready")

	f.ask(other, "POST", "/device/door/remind?ms=1500")
	f.KillAll()
	for _, n := range names {
		f.start(n)
	}
	value++
	for until := time.Now().Add(30 * time.Second); f.ask("a", "GET", "/device/door")["value"] != float64(value); <-time.After(50 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("the reminder did not come, or too often: ", f.ask("a", "GET", "/device/door"))
		}
	}

	where = f.ask("a", "GET", "/where/door")["node"].(string)[:1]
	other = map[string]string{"a": "b", "b": "c", "c": "a"}[where]
	f.nodes[where].AllowExit() // it may exit before the calls below have returned
	f.nodes[where].Signal(syscall.SIGTERM)
	for range 20 {
		add(other)
		if t.Failed() {
			return
		}
	}
	if err := f.nodes[where].Wait(harness.Timeout); err != nil {
		t.Errorf("a drained node ends with %v", err)
	}
	if got := f.ask(other, "GET", "/leader"); got["ticks"] == nil {
		t.Error(got)
	}
}
