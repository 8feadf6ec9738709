// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

// TestElixirClient runs the ExUnit tests of contrib/elixir. During the last one it kills each node in turn.
func TestElixirClient(t *testing.T) {
	needs.Time(t)
	elixir, dir := needs.Elixir(t), t.TempDir()
	nodes := threenodes.Start(t, os.Args[0], "COUNTERS_NODE=1", "BANYAN_ERLANG=hidden")
	done := filepath.Join(dir, "done")
	mixTest := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), elixir, append([]string{"--name", "client@127.0.0.1", "--cookie", threenodes.Cookie,
			"--erl", "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", "-S", "mix", "test"}, args...)...)
		cmd.Dir = "../../../contrib/elixir"
		cmd.Env = append(os.Environ(), "HOME="+dir, "MIX_BUILD_ROOT="+dir, "LC_ALL=C.UTF-8", "ERL_EPMD_PORT="+nodes.EPMDPort,
			"BANYAN_TEST_NODES=a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "BANYAN_TEST_DONE="+done)
		return cmd
	}
	if out, err := mixTest("--exclude", "kills").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	cmd, errs := mixTest("--only", "kills"), new(erltest.Output)
	cmd.Stderr = errs
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if t.Log(lines.Text()); !strings.HasSuffix(lines.Text(), "incrementing") {
			continue
		}
		for i := range threenodes.Count {
			<-time.After(500 * time.Millisecond) // the clients work meanwhile
			nodes.Kill(i)
			<-time.After(3 * time.Second) // and fail over
			nodes.Run(i)
			nodes.Ready()
		}
		if err := os.WriteFile(done, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err, errs)
	}
}
