// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

func TestCommandsNameTheServerInAnOutage(t *testing.T) {
	needs.Nightly(t)
	t.Parallel()
	s, program := pgtest.New(t), harness.Build(t, "../../cmd/banyan")
	args := conformance.NodeArgs(t)
	node, err := service.Open(t.Context(), "bank",
		append(args, "-node", "commands@127.0.0.1", "-postgres", s.URL, "-log-level", "error"), Backend())
	check(t, err)
	s.Crash()
	for _, command := range []string{"db tables", "db backup -", "audit", "db status"} {
		conformance.Eventually(t, func() error { // the node may give up before its lease has expired
			c := exec.CommandContext(t.Context(), program, append(strings.Fields(command),
				"--node", "commands@127.0.0.1", "--timeout", "1h", "-"+args[0], args[1], "-"+args[2], args[3])...)
			out, err := c.CombinedOutput()
			if !strings.Contains(string(out), "check the database server") || (c.ProcessState.ExitCode() == 4) == (command == "db status") {
				return fmt.Errorf("%s: %v: %s", command, err, out)
			}
			return nil
		})
	}
	check(t, s.Start())
	conformance.Eventually(t, func() error { return node.Ready(t.Context()) })
	check(t, node.Close())
}
