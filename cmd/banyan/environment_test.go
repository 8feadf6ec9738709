// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/banyan-go/banyan/internal/test/erltest"
)

// TestEnvironmentSetsFlags checks that each variable stands for its flag.
func TestEnvironmentSetsFlags(t *testing.T) {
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

func TestEnvironmentSetsCookieGroup(t *testing.T) {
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

func TestEnvironmentSetsPort(t *testing.T) {
	t.Setenv("BANYAN_PORT", "4370")
	ping, _, err := root().Find([]string{"ping"})
	if err != nil {
		t.Fatal(err)
	}
	if got := ping.Flag("port").DefValue; got != "4370" {
		t.Errorf("--port is %q by default, want the value of BANYAN_PORT", got)
	}
}
