// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/ops"
)

// execute runs a command, and gives what it ends with.
func execute(t *testing.T, args ...string) (code int, text string) {
	t.Helper()
	c := root()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs(args)
	err := c.ExecuteContext(t.Context())
	if err != nil {
		text = err.Error()
	}
	return exitCode(err), text
}

// Wrong usage ends with its own exit code in every command: unknown flags, too many arguments, values that are none.
func TestWrongUsage(t *testing.T) {
	for _, env := range []string{"BANYAN_NODE", "BANYAN_COOKIE_FILE", "BANYAN_EPMD_PORT", "BANYAN_TIMEOUT", "BANYAN_TLS"} {
		t.Setenv(env, "")
	}
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		path := strings.Fields(c.CommandPath())[1:]
		if code, text := execute(t, append(path, "--no-such-flag")...); code != exitUsage {
			t.Errorf("%s --no-such-flag: %d, %s", c.CommandPath(), code, text)
		}
		if args := slices.Repeat([]string{"x"}, 9); c.Runnable() && c.ValidateArgs(args) != nil {
			if code, text := execute(t, append(path, args...)...); code != exitUsage {
				t.Errorf("%s with nine arguments: %d, %s", c.CommandPath(), code, text)
			}
		}
		for _, sub := range c.Commands() {
			if !sub.Hidden && sub.Name() != "help" && sub.Name() != "completion" {
				visit(sub)
			}
		}
	}
	visit(root())

	dir, empty, binary := t.TempDir(), t.TempDir(), t.TempDir()
	for path, text := range map[string]string{filepath.Join(dir, "a.txt"): "some words", filepath.Join(binary, "b"): "\x00\x01"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"--dir", dir, "--nodes", "1"},
		{"--dir", dir, "--script", "none"},
		{"--dir", dir, "--least", "-1s"},
		{"--dir", filepath.Join(dir, "missing")},
		{"--dir", empty},
		{"--dir", binary},
		{"--dir", dir, "--logs", dir},
		{"--dir", dir, "--logs", filepath.Join(dir, "logs")},
	} {
		if code, text := execute(t, append([]string{"demo"}, args...)...); code != exitUsage {
			t.Errorf("demo %v: %d, %s", args, code, text)
		}
	}
}

// An environment variable that cannot be read is an error that names it, unless a flag takes its place.
func TestUnreadableEnvironment(t *testing.T) {
	for _, env := range []string{"BANYAN_NODE", "BANYAN_COOKIE_FILE", "BANYAN_EPMD_PORT", "BANYAN_TIMEOUT", "BANYAN_TLS"} {
		t.Setenv(env, "")
	}
	for _, tc := range []struct{ env, value, flag, right string }{
		{"BANYAN_TIMEOUT", "30", "--timeout", "1ms"},
		{"BANYAN_EPMD_PORT", "4369l", "--epmd-port", "1"},
		{"BANYAN_COOKIE_GROUP", "yes", "--cookie-group", "--cookie-group"},
	} {
		t.Setenv(tc.env, tc.value)
		if code, text := execute(t, "ping", "a@127.0.0.1"); code != exitUsage || !strings.Contains(text, tc.env) || !strings.Contains(text, tc.flag) {
			t.Errorf("%s=%s: %d, %s", tc.env, tc.value, code, text)
		}
		if code, text := execute(t, "ping", "a@127.0.0.1", "--cookie-file", cookieFile(t, "x"), tc.flag, tc.right); code == exitUsage {
			t.Errorf("%s=%s beside %s %s: %s", tc.env, tc.value, tc.flag, tc.right, text)
		}
		t.Setenv(tc.env, "")
	}
}

// One member is one line, whatever other nodes say of themselves, and nothing of that reaches the terminal as a
// command to it.
func TestLabelsDoNotSpoilTables(t *testing.T) {
	nasty := "eu\nb@h  up  reachable\x1b[2J"
	m := cluster.Member{Name: "a@h", State: cluster.Up, Zone: nasty, Version: "1\t2", Roles: []string{"\r"}}
	for _, name := range []string{"table", "wide", "name"} {
		var list, info strings.Builder
		if err := memberTable([]cluster.Member{m}, time.Now()).print(&list, format{name: name}); err != nil {
			t.Fatal(err)
		}
		if err := infoTable(ops.MemberInfo[cluster.Member]{Member: m, Cluster: nasty, Program: nasty}).print(&info, format{name: name}); err != nil {
			t.Fatal(err)
		}
		lines := 2
		if name == "name" {
			lines = 1
		}
		if text := list.String(); strings.Count(text, "\n") != lines || strings.ContainsAny(text+info.String(), "\x1b\r") {
			t.Errorf("%s:\n%q\n%q", name, text, info.String())
		}
	}
	if s := plaintext.Of("a\n\tb\x1b[2J\u202e"); s != "a\n\tb\ufffd[2J\ufffd" {
		t.Errorf("%q", s)
	}
}

// A member that has left is not unreachable: nobody looks for it.
func TestWhoHasLeftIsNotUnreachable(t *testing.T) {
	var b strings.Builder
	if err := memberTable([]cluster.Member{{Name: "a@h", State: cluster.Left, Reach: cluster.Unreachable}}, time.Now()).print(&b, format{name: "table"}); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(b.String(), "unreachable") {
		t.Error(b.String())
	}
}

func TestNegativeCount(t *testing.T) {
	for _, command := range []string{"ps", "events", "logs"} {
		if code, text := execute(t, command, "-n", "-1"); code != exitUsage || !strings.Contains(text, "-n -1") {
			t.Errorf("%s: %d, %s", command, code, text)
		}
	}
}
