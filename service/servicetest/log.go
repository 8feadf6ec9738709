// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"log/slog"
	"runtime"
	"slices"
	"strings"
)

// logVariable is the environment variable that turns the log filter off, with the value "all".
const logVariable = "BANYAN_TEST_LOG"

const module = "github.com/banyan-go/banyan"

// clusterPackages warn about membership, connections and leases: the expected results of a fault that a test injects.
var clusterPackages = []string{"/cluster", "/db", "/dist", "/global", "/pg"}

// Exceptions to the rule by package, as prefixes of messages.
var (
	programWarnings = []string{"cast cannot be decoded", "message cannot be read"}
	clusterWarnings = []string{
		"place: cannot acquire a name",
		"place: closing the connection to a node",
		"votes were not handed over in time",
		"place: releasing a name failed",
		"previous holder does not answer",
	}
)

// keepRecord reports whether a log record belongs in the output of a test. It keeps all records of the user's program.
// Of Banyan's own it keeps errors and the warnings about that program, unless the node was killed.
func keepRecord(r slog.Record, killed bool) bool {
	pkg, own := origin(r.PC)
	startsMessage := func(prefix string) bool { return strings.HasPrefix(r.Message, prefix) }
	switch {
	case !own:
		return true
	case killed || r.Level < slog.LevelWarn:
		return false
	case r.Level >= slog.LevelError || slices.ContainsFunc(programWarnings, startsMessage):
		return true
	}
	return !slices.Contains(clusterPackages, pkg) && !slices.ContainsFunc(clusterWarnings, startsMessage)
}

// origin reports whether the code at pc is part of Banyan, and its top-level package, such as "/db".
func origin(pc uintptr) (pkg string, own bool) {
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	rest, ok := strings.CutPrefix(frame.Function, module)
	if !ok || strings.HasSuffix(frame.File, "_test.go") {
		return "", false
	}
	if strings.HasPrefix(rest, ".") {
		return "", true
	}
	end := strings.IndexAny(strings.TrimPrefix(rest, "/"), "/.")
	if !strings.HasPrefix(rest, "/") || end < 0 {
		return "", false
	}
	pkg = rest[:end+1]
	return pkg, pkg != "/examples"
}
