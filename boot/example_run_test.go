// SPDX-License-Identifier: Apache-2.0

package boot_test

import (
	"log"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// exampleVariable makes the test binary run ExampleMain in place of the tests.
const exampleVariable = "BOOT_TEST_EXAMPLE"

func TestMain(m *testing.M) {
	if os.Getenv(exampleVariable) != "" {
		ExampleMain() // does not return
	}
	if err := runIsolated(m); err != nil {
		log.Fatal(err)
	}
}

// runIsolated runs the tests with a temporary home directory and a port mapper of their own. The examples use the
// default settings, which would otherwise touch the user's cookie, cache directory and nodes.
func runIsolated(m *testing.M) error {
	group, err := harness.NewGroup("boot")
	if err != nil {
		return err
	}
	directories := []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "USERPROFILE", "LocalAppData", "AppData"}
	for _, name := range directories {
		os.Setenv(name, group.Dir)
	}
	os.Setenv("ERL_EPMD_PORT", strconv.Itoa(group.Port()))
	m.Run() // the test binary exits with its result
	return group.Close()
}

// TestExampleMain runs the example in a child process, because Main exits the program.
func TestExampleMain(t *testing.T) {
	p := harness.Start(t, harness.Self("-node", "example").WithEnv(exampleVariable+"=1"))
	count, err := p.Expect("counter: ", harness.Timeout)
	harness.Check(t, err)
	if count != "1" {
		t.Errorf("the counter is %s, want 1", count)
	}
	if runtime.GOOS != "windows" { // Windows cannot send SIGTERM
		harness.Check(t, p.Stop(syscall.SIGTERM, harness.Timeout))
	}
}
