// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/test/erltest"
)

var listed = flag.String("listing", "", "write what the command understands to this file")

// releases maps each released commit to the number of lines in its listing, testdata/released/COMMIT.txt. To freeze a
// release, write its listing with -listing and add it here.
var releases = map[string]int{
	"5d72ca1":  311,
	"6fe7244":  1047,
	"f29c4384": 1498,
	"00f144bd": 1993,
	"47d429b8": 2077,
}

// TestReleasedCommandLine checks the commands, argument counts, flags, defaults and exit codes of every release. Each
// line of a listing must still hold; additions are allowed.
func TestReleasedCommandLine(t *testing.T) {
	for _, env := range []string{"BANYAN_NODE", "BANYAN_COOKIE_FILE", "BANYAN_COOKIE_GROUP", "BANYAN_EPMD_PORT", "BANYAN_PORT", "BANYAN_TIMEOUT", "BANYAN_TLS"} {
		t.Setenv(env, "")
	}
	now := append(understood(root()), exits()...)
	if *listed != "" {
		if err := os.WriteFile(*listed, []byte(strings.Join(now, "\n")+"\n"), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	for commit, count := range releases {
		t.Run(commit, func(t *testing.T) {
			name := "testdata/released/" + commit + ".txt"
			b, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSpace(string(b)), "\n")
			if len(lines) != count {
				t.Errorf("%s has %d lines, want %d", name, len(lines), count)
			}
			for _, line := range lines {
				if !slices.Contains(now, line) {
					t.Errorf("no longer true: %s\n\tFix: released scripts depend on it. Keep it, and add the new behavior alongside it."+
						"\n\tTo retire a flag or command, mark it Deprecated in cobra and keep it working.", line)
				}
			}
		})
	}
}

// understood lists a command with its subcommands; hidden ones are for the program itself.
func understood(c *cobra.Command) (lines []string) {
	if c.Hidden && c.Deprecated == "" {
		return nil
	}
	path := c.CommandPath()
	lines = append(lines, path)
	for _, a := range c.Aliases {
		lines = append(lines, fmt.Sprintf("%s: also %s", path, a))
	}
	for n := range 5 {
		args := slices.Repeat([]string{"x"}, n)
		if c.Runnable() && c.ValidateArgs(args) == nil {
			lines = append(lines, fmt.Sprintf("%s: takes %d arguments", path, n))
		}
	}
	c.InitDefaultHelpFlag()
	for _, f := range append(visited(c.LocalFlags().VisitAll), visited(c.InheritedFlags().VisitAll)...) {
		lines = append(lines, fmt.Sprintf("%s --%s: by default %q", path, f.Name, f.DefValue))
		if f.Shorthand != "" {
			lines = append(lines, fmt.Sprintf("%s -%s: as --%s", path, f.Shorthand, f.Name))
		}
		if f.NoOptDefVal != "" {
			lines = append(lines, fmt.Sprintf("%s --%s: needs no value", path, f.Name))
		}
		for _, v := range []string{"true", "7", "1m30s"} {
			if f.Value.Type() != "string" && f.Value.Set(v) == nil {
				lines = append(lines, fmt.Sprintf("%s --%s: takes %s", path, f.Name, v))
			}
		}
	}
	for _, sub := range c.Commands() {
		lines = append(lines, understood(sub)...)
	}
	return lines
}

// exits lists the exit codes of errors.
func exits() (lines []string) {
	unknown := root()
	unknown.SetArgs([]string{"nodes"})
	for _, e := range []struct {
		name string
		err  error
	}{
		{"nil", nil},
		{"any other error", errors.New("x")},
		{"wrong usage", usage("x")},
		{"unknown command", unknown.Execute()},
		{"banyan.ErrNoConnection", banyan.ErrNoConnection},
		{"banyan.ErrNoProcess", banyan.ErrNoProcess},
		{"banyan.ErrTimeout", banyan.ErrTimeout},
		{"cluster.ErrNoCluster", cluster.ErrNoCluster},
		{"cluster.ErrUnknown", cluster.ErrUnknown},
		{"context.DeadlineExceeded", context.DeadlineExceeded},
		{"db.ErrBackup", db.ErrBackup},
		{"db.ErrExists", db.ErrExists},
		{"db.ErrKeyText", db.ErrKeyText},
		{"db.ErrNoNode", db.ErrNoNode},
		{"db.ErrNoQuorum", db.ErrNoQuorum},
		{"db.ErrNoTable", db.ErrNoTable},
		{"db.ErrNotLost", db.ErrNotLost},
		{"dist.ErrCookie", dist.ErrCookie},
		{"dist.ErrNotAllowed", dist.ErrNotAllowed},
		{"dist.ErrRefused", dist.ErrRefused},
		{"dist.ErrTLS", dist.ErrTLS},
		{"ets.ErrAccess", ets.ErrAccess},
		{"ets.ErrBounds", ets.ErrBounds},
		{"ets.ErrNoTable", ets.ErrNoTable},
	} {
		lines = append(lines, fmt.Sprintf("exit code %d: %s", exitCode(e.err), e.name))
	}
	return append(lines, fmt.Sprintf("exit code %d: some nodes did not answer", exitPartial))
}

// TestReleasedEnvironment: each variable of commit 5d72ca1 stands for its flag.
func TestReleasedEnvironment(t *testing.T) {
	_, flags := shop(t)
	value := func(name string) string { return flags[slices.Index(flags, name)+1] }
	right := map[string]string{"BANYAN_NODE": value("--node"), "BANYAN_EPMD_PORT": value("--epmd-port"),
		"BANYAN_COOKIE_FILE": value("--cookie-file"), "BANYAN_TIMEOUT": "20s"}
	other := strconv.Itoa(erltest.FreePort(t)) // of a port mapper that knows no node
	for _, c := range []struct {
		env, value string
		code       int
	}{
		{"", "", 0},
		{"BANYAN_NODE", "shop", exitUsage},
		{"BANYAN_NODE", "nobody@127.0.0.1", exitUnreachable},
		{"BANYAN_EPMD_PORT", other, exitUnreachable},
		{"BANYAN_COOKIE_FILE", cookieFile(t, "wrong"), exitDenied},
		{"BANYAN_TIMEOUT", "1ns", exitUnreachable},
		{"BANYAN_TLS", filepath.Join(t.TempDir(), "missing"), exitDenied},
	} {
		for env, v := range right {
			t.Setenv(env, v)
		}
		t.Setenv("BANYAN_TLS", "")
		if c.env != "" {
			t.Setenv(c.env, c.value)
		}
		t.Run(c.env, func(t *testing.T) { try(t, c.code, `(?s).*`, nil, "ping") })
	}
}

// TestReleasedCookieGroup checks BANYAN_COOKIE_GROUP, which commit 6fe7244 added.
func TestReleasedCookieGroup(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no group permissions")
	}
	_, flags := shop(t)
	if err := os.Chmod(flags[slices.Index(flags, "--cookie-file")+1], 0o640); err != nil {
		t.Fatal(err)
	}
	for value, code := range map[string]int{"true": 0, "false": exitFailed, "maybe": exitUsage} {
		t.Setenv("BANYAN_COOKIE_GROUP", value)
		t.Run(value, func(t *testing.T) { try(t, code, `(?s).*`, flags, "ping") })
	}
}

// TestReleasedPort checks BANYAN_PORT, which commit f29c4384 added. TestNewFindsClone covers BANYAN_SOURCE.
func TestReleasedPort(t *testing.T) {
	t.Setenv("BANYAN_PORT", "4370")
	if !slices.Contains(understood(root()), `banyan ping --port: by default "4370"`) {
		t.Error("BANYAN_PORT does not set --port")
	}
}
