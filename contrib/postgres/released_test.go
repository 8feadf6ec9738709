// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// TestReleasedDump loads the tables that a service of f29c4384 wrote, and checks them with that service's program.
// Never change the dump or the program to make it pass.
func TestReleasedDump(t *testing.T) {
	t.Parallel()
	const source = "../../internal/test/released/testdata/ledger/"
	server, dir := pgtest.New(t), archive.Unpack(t, source+"stores-f29c4384.tgz", "postgres.sql")
	dump, err := os.ReadFile(filepath.Join(dir, "postgres.sql"))
	check(t, err)
	// Older versions of psql do not have these two commands.
	script := filepath.Join(dir, "load.sql")
	check(t, os.WriteFile(script, regexp.MustCompile(`(?m)^\\(un)?restrict .*$`).ReplaceAll(dump, nil), 0o600))
	harness.Run(t, harness.Cmd(sqlserver.Program("psql"), "-Xq", "-v", "ON_ERROR_STOP=1", "-f", script, server.URL))

	ledger := harness.Build(t, ".", "-ldflags=-s", source+"main.go", source+"postgres.go")
	harness.Run(t, harness.Cmd(ledger, "check", t.TempDir()).WithEnv("BANYAN_POSTGRES="+server.URL))
}
