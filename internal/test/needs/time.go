// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

// All reports whether BANYAN_TESTS is all, as in .ci/nightly. Randomized tests then try more seeds.
func All() bool { return os.Getenv("BANYAN_TESTS") == "all" }

// Time marks a test that takes seconds. It runs when -run selects it, when BANYAN_TESTS is all, or when BANYAN_TESTS
// lists the directory of its package or a parent, like "place,service". .ci/run has such a list.
func Time(t testing.TB) {
	t.Helper()
	if !listed(os.Getenv("BANYAN_TESTS"), testedPackage()) {
		Nightly(t)
	}
}

// Nightly marks a soak or a drill. It runs when BANYAN_TESTS is all, or when -run selects it, as .ci/run does if a
// guarantee names it.
func Nightly(t testing.TB) {
	t.Helper()
	if !All() && flag.Lookup("test.run").Value.String() == "" {
		fmt.Fprintf(os.Stderr, "SKIPPED %s: it takes long (BANYAN_TESTS=all runs it)\n", t.Name())
		t.Skip("it takes long, BANYAN_TESTS=all runs it")
	}
}

// testedPackage returns the directory of the package under test, relative to the root of the repository.
func testedPackage() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return strings.TrimPrefix(strings.TrimSuffix(info.Path, ".test"), "github.com/banyan-go/banyan/")
}

// listed reports whether a comma-separated list has dir or one of its parents.
func listed(list, dir string) bool {
	for parent := range strings.SplitSeq(list, ",") {
		if parent != "" && strings.HasPrefix(dir+"/", parent+"/") {
			return true
		}
	}
	return false
}
