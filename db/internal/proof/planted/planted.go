// SPDX-License-Identifier: Apache-2.0

package planted

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

// Caught begins the failure message of a test that has found a bug.
const Caught = "caught"

// Test is a test binary with all bugs.
type Test struct{ program string }

// Build compiles the tests of the current directory.
func Build(t *testing.T) Test {
	t.Helper()
	return Test{bugs.Compile(t)}
}

// Run runs a test with one bug turned on. That test must fail with [Caught].
func (p Test) Run(t *testing.T, bug, test string, args ...string) {
	t.Helper()
	cmd := exec.Command(p.program, append([]string{"-test.run=^" + test + "$", "-test.timeout=10m"}, args...)...)
	cmd.Env = append(cmd.Environ(), inject.Switch(bug))
	out, err := cmd.CombinedOutput()
	_, finding, caught := strings.Cut(string(out), Caught)
	switch {
	case err == nil:
		t.Errorf("%s was not caught:\n%s", bug, out)
	case !caught:
		t.Errorf("%s: the test failed for another reason: %v:\n%s", bug, err, out)
	default:
		t.Log(Caught, strings.TrimSpace(finding))
	}
}
