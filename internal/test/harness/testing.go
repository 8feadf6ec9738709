// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"errors"
	"path/filepath"
	"testing"
)

// Check stops the test if err is not nil.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// New returns a group that closes when the test finishes, and shows its logs if the test has failed.
func New(t testing.TB) *Group {
	t.Helper()
	g, err := NewGroup("banyan-test")
	Check(t, err)
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(g.Logs(1000))
		}
	})
	return g
}

// SetHome moves the user's home, cache and configuration directories into dir for the rest of the test.
func SetHome(t testing.TB, dir string) {
	for _, name := range []string{
		"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME",
		"USERPROFILE", "LocalAppData", "AppData", // Windows
	} {
		t.Setenv(name, dir)
	}
}

// Start starts a process in a new group.
func Start(t testing.TB, c Command) *Process {
	t.Helper()
	p, err := New(t).Start(c)
	Check(t, err)
	return p
}

// Run runs a command that must succeed, and returns its log.
func Run(t testing.TB, c Command) string {
	t.Helper()
	log, err := c.Run(t.Context())
	if err != nil {
		t.Fatalf("%q: %v\n%s", c.Args, errors.Unwrap(err), log)
	}
	return log
}

// Build compiles the main package in a directory, and returns the path of the program. args are for "go build".
func Build(t testing.TB, dir string, args ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program.exe") // Windows needs the extension
	Run(t, Cmd("go", append([]string{"build", "-C", dir, "-o", program}, args...)...).WithEnv("GOWORK=off"))
	return program
}
