// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"flag"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// This file runs the examples that have no output, because they serve until they get a signal.

// exampleVariable is set in the child process that runs an example.
const exampleVariable = "SERVICE_TEST_EXAMPLE"

// exampleCluster returns a cluster of one node, which is not started yet. The node runs the current test again in a
// child process, because Main exits the program. There, exampleCluster calls example and does not return.
func exampleCluster(t *testing.T, example func()) *harness.Cluster {
	t.Helper()
	if os.Getenv(exampleVariable) != "" {
		os.Args = append(os.Args[:1], flag.Args()...)
		example()
	}
	command := harness.Self("-test.run=^"+t.Name()+"$", "--").WithEnv(exampleVariable + "=1")
	c, err := harness.New(t).NewCluster(command, 1, "a-secret-of-this-test")
	harness.Check(t, err)
	return c
}

// stopExample stops a node, and checks that it exits with 0.
func stopExample(t *testing.T, node *harness.Node) {
	t.Helper()
	if runtime.GOOS == "windows" { // Windows cannot send SIGTERM
		node.Kill()
		return
	}
	harness.Check(t, node.Stop(syscall.SIGTERM, harness.Timeout))
}

func TestExampleMain(t *testing.T) {
	c := exampleCluster(t, ExampleMain)
	for want := 1; want <= 2; want++ {
		harness.Check(t, c.Up(t.Context()))
		var seat int
		_, err := c.Nodes[0].Do("POST", "/shows/hamlet/tickets", &seat)
		if err != nil || seat != want {
			t.Errorf("got seat %d and error %v, want seat %d", seat, err, want)
		}
		stopExample(t, c.Nodes[0])
	}
}

func TestExampleBefore(t *testing.T)  { testExampleWithoutRoutes(t, ExampleBefore) }
func TestExampleProvide(t *testing.T) { testExampleWithoutRoutes(t, ExampleProvide) }

func testExampleWithoutRoutes(t *testing.T, example func()) {
	c := exampleCluster(t, example)
	c.AdminOnly = true
	harness.Check(t, c.Up(t.Context()))
	stopExample(t, c.Nodes[0])
}

// TestExampleOpen runs the function that ExampleOpen calls, on a free port.
func TestExampleOpen(t *testing.T) {
	c, err := harness.New(t).NewCluster(harness.Command{}, 1, "a-secret-of-this-test") // for its ports and files
	harness.Check(t, err)
	t.Setenv("BANYAN_DATA", c.Dir)
	t.Setenv("BANYAN_COOKIE_FILE", c.CookieFile)
	t.Setenv("BANYAN_EPMD_PORT", strconv.Itoa(c.EPMDPort))
	node := c.Nodes[0]

	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- serve(ctx, node.Addr)
	}()
	defer func() {
		stop()
		harness.Check(t, <-served)
	}()

	harness.Check(t, c.Await(ctx, "readiness", func(ctx context.Context) error {
		_, err := harness.Request(ctx, c.Client, http.MethodGet, node.URL("/readyz"))
		return err
	}))
	body, err := harness.Request(ctx, c.Client, http.MethodPost, node.URL("/baskets/ann/tea"))
	if err != nil || strings.TrimSpace(string(body)) != "1" {
		t.Errorf("got %q and error %v, want 1", body, err)
	}
}
