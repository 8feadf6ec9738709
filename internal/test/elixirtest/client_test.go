// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

// TestElixirClient runs the ExUnit tests of contrib/elixir. During the last one it kills each node in turn.
func TestElixirClient(t *testing.T) {
	needs.Time(t)
	elixir, dir := needs.Elixir(t), t.TempDir()
	nodes := threenodes.Start(t, os.Args[0], "COUNTERS_NODE=1", "BANYAN_ERLANG=hidden")
	done := filepath.Join(dir, "done")
	mixTest := func(args ...string) harness.Command {
		cmd := harness.Cmd(elixir, append([]string{"--name", "client@127.0.0.1", "--cookie", threenodes.Cookie,
			"--erl", "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", "-S", "mix", "test"}, args...)...)
		cmd.Dir = "../../../contrib/elixir"
		return cmd.WithEnv("HOME="+dir, "MIX_BUILD_ROOT="+dir, "LC_ALL=C.UTF-8", "ERL_EPMD_PORT="+nodes.EPMDPort,
			"BANYAN_TEST_NODES=a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "BANYAN_TEST_DONE="+done)
	}
	harness.Run(t, mixTest("--exclude", "kills"))

	clients := harness.Start(t, mixTest("--only", "kills"))
	for line := ""; !strings.HasSuffix(line, "incrementing"); {
		var err error
		line, err = clients.Line(harness.Timeout)
		harness.Check(t, err)
	}
	for i := range threenodes.Count {
		<-time.After(500 * time.Millisecond) // the clients work meanwhile
		nodes.Kill(i)
		<-time.After(3 * time.Second) // and fail over
		nodes.Run(i)
		nodes.Ready()
	}
	harness.Check(t, os.WriteFile(done, nil, 0o600))
	harness.Check(t, clients.Wait(harness.Timeout))
}
