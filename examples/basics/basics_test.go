// SPDX-License-Identifier: Apache-2.0

package basics

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// terminals runs copies of one program, as the tutorial does.
type terminals struct {
	t       *testing.T
	group   *harness.Group
	command harness.Command
}

func open(t *testing.T, dir string) *terminals {
	needs.Time(t)
	needs.Signals(t)
	program := harness.Build(t, "./"+dir)
	group := harness.New(t)
	command := harness.Cmd(program).WithEnv("HOME="+group.Dir, "XDG_CACHE_HOME="+group.Dir, fmt.Sprint("ERL_EPMD_PORT=", group.Port()))
	command.Dir = group.Dir
	return &terminals{t, group, command}
}

// start returns when the node has joined.
func (ts *terminals) start(name string, args ...string) *harness.Process {
	command := ts.command
	command.Name = name
	command.Args = append([]string{command.Args[0], "-node", name}, args...)
	p, err := ts.group.Start(command)
	harness.Check(ts.t, err)
	ts.expect(p, `joined the cluster|members joined|starting alone`)
	return p
}

// expect waits until the output of a node matches.
func (ts *terminals) expect(p *harness.Process, pattern string) {
	ts.t.Helper()
	harness.Check(ts.t, ts.group.Await(ts.t.Context(), pattern, harness.Logged(p, pattern)))
}

func (ts *terminals) stop(nodes ...*harness.Process) {
	ts.t.Helper()
	for _, p := range nodes {
		harness.Check(ts.t, p.Stop(syscall.SIGTERM, harness.Timeout))
	}
}

func TestMessages(t *testing.T) {
	ts := open(t, "1-messages")
	a := ts.start("a")
	b := ts.start("b")
	ts.expect(b, `(?s)25 <nil>.* a@127.0.0.1 panic: .*divide by zero.*25 <nil>.* b@127.0.0.1 panic: `)
	ts.stop(b, a)
}

func TestRPC(t *testing.T) {
	ts := open(t, "2-rpc")
	a := ts.start("a")
	ts.expect(a, `a@127.0.0.1 7 <nil>`)
	b := ts.start("b")
	ts.expect(b, `b@127.0.0.1 7 <nil>`)
	c := ts.start("c")
	ts.expect(c, `(?s)3 <nil>(.*[abc]@127.0.0.1 7 <nil>){3}`)
	ts.stop(c, b, a)
}

func TestETS(t *testing.T) {
	ts := open(t, "3-ets")
	a := ts.start("a")
	ts.expect(a, `250 <nil>`)
	b := ts.start("b")
	ts.expect(b, `(?s)(true <nil>.*250 <nil>.*){2}`)
	ts.stop(b, a)
}

func TestReplicatedTable(t *testing.T) {
	ts := open(t, "4-db")
	a := ts.start("a")
	b := ts.start("b")
	c := ts.start("c")
	ts.expect(b, `(?m)^[1-9]\d* true <nil>`)
	b.Kill()
	ts.expect(c, `(?m)^[2-9]\d true <nil>`)
	ts.stop(c, a)
}

func TestBalance(t *testing.T) {
	ts := open(t, "5-balance")
	a := ts.start("a", "-delay", "100ms")
	ts.expect(a, `least-loaded map\[a@127.0.0.1:90\]`)
	b := ts.start("b")
	ts.expect(b, `round-robin map\[a@127.0.0.1:\d+ b@127.0.0.1:\d+\]`)
	ts.expect(b, `least-loaded map\[a@127.0.0.1:\d+ b@127.0.0.1:[5-8]\d\]`)
	ts.stop(b, a)
}

func TestDiscovery(t *testing.T) {
	ts := open(t, "6-discovery")
	workers := func(node string, count int) string { return fmt.Sprintf(`(<%s@[^>]*>[^<\n]*){%d}`, node, count) }
	a := ts.start("a")
	ts.expect(a, workers("a", 6))
	b := ts.start("b")
	ts.expect(a, `(?m)^(.*<b@){3}`)
	b.Kill()
	ts.expect(a, `(?s)<b@.*`+workers("a", 6))
	ts.stop(a)
}

func TestPoolOnNodeThatStartsLast(t *testing.T) {
	ts := open(t, "6-discovery")
	b := ts.start("b")
	a := ts.start("a")
	ts.expect(a, `(?m)^(.*<b@){3}`)
	ts.expect(b, `(?m)^(.*<a@){3}`)
	a.Kill()
	ts.expect(b, `(?s)<a@.*(<b@[^>]*>[^<\n]*){6}`)
	ts.stop(b)
}

func TestRestartOnAnotherNode(t *testing.T) {
	ts := open(t, "7-supervise")
	a := ts.start("a")
	b := ts.start("b")
	ts.expect(a, `started a worker for b@`)
	a.Kill()
	ts.expect(b, `started a worker for b@`)
	ts.stop(b)
}

func TestWrongCookie(t *testing.T) {
	ts := open(t, "7-supervise")
	a := ts.start("a")
	cookie := filepath.Join(ts.group.Dir, "other.cookie")
	harness.Check(t, os.WriteFile(cookie, []byte("ANOTHERCOOKIEFORTHISTEST"), 0o600))
	command := ts.command
	command.Args = []string{command.Args[0], "-node", "b", "-cookie-file", cookie}
	b, err := ts.group.Start(command)
	harness.Check(t, err)
	if err := b.Wait(harness.Timeout); err == nil || !strings.Contains(err.Error(), "the same cookie in "+cookie) {
		t.Errorf("got %v, want the remedy", err)
	}
	ts.stop(a)
}

func TestMonitor(t *testing.T) {
	ts := open(t, "8-monitor")
	a := ts.start("a")
	b := ts.start("b")
	ts.expect(b, `(?m)^a@127.0.0.1 \d+ \d+ .*long queue`)
	ts.stop(b, a)
}

// TestErlangOfTheTutorialCompiles checks the modules that docs/basics.md shows alongside the programs.
func TestErlangOfTheTutorialCompiles(t *testing.T) {
	needs.Time(t)
	page, err := os.ReadFile("../../docs/basics.md")
	harness.Check(t, err)
	dir := t.TempDir()
	args := []string{"-Werror", "-o", dir}
	modules := regexp.MustCompile("(?s)```erlang\n(-module\\((\\w+)\\).*?)```").FindAllStringSubmatch(string(page), -1)
	for _, m := range modules {
		file := filepath.Join(dir, m[2]+".erl")
		harness.Check(t, os.WriteFile(file, []byte(m[1]), 0o600))
		args = append(args, file)
	}
	if len(modules) != strings.Count(string(page), "```erlang") || len(modules) == 0 {
		t.Fatalf("found %d modules", len(modules))
	}
	harness.Run(t, harness.Cmd(needs.Program(t, "erlang", "erlc"), args...))
}
