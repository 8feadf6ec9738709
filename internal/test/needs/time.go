// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// All reports whether tests shall take their time: BANYAN_TESTS=all, as in .ci/run.
func All() bool { return os.Getenv("BANYAN_TESTS") == "all" }

// Time is for tests that take seconds, while shorter ones show the greater part. They run where All says so,
// or when -run selects them.
func Time(t testing.TB) {
	t.Helper()
	if !All() && flag.Lookup("test.run").Value.String() == "" {
		fmt.Fprintf(os.Stderr, "SKIPPED %s: it takes long (BANYAN_TESTS=all runs it)\n", t.Name())
		t.Skip("it takes long, BANYAN_TESTS=all runs it")
	}
}
