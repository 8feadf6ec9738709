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

// TestReleasedDump loads the tables that a service of each release wrote, and checks them with that service's program.
// Never change a dump to make it pass.
func TestReleasedDump(t *testing.T) {
	t.Parallel()
	for _, service := range archive.Services {
		t.Run(service.Name, func(t *testing.T) { checkReleasedDump(t, service) })
	}
}

func checkReleasedDump(t *testing.T, service archive.Service) {
	source := "../../internal/test/released/testdata/" + service.Name + "/"
	server, dir := pgtest.New(t), archive.Unpack(t, source+service.Archive, "postgres.sql")
	dump, err := os.ReadFile(filepath.Join(dir, "postgres.sql"))
	check(t, err)
	// Older versions of psql do not have \restrict and \unrestrict, and this server does not have the owner's role.
	omitted := regexp.MustCompile(`(?m)^(\\(un)?restrict .*|ALTER .* OWNER TO postgres;)$`)
	script := filepath.Join(dir, "load.sql")
	check(t, os.WriteFile(script, omitted.ReplaceAll(dump, nil), 0o600))
	harness.Run(t, harness.Cmd(sqlserver.Program("psql"), "-Xq", "-v", "ON_ERROR_STOP=1", "-f", script, server.URL))

	checker := harness.Build(t, ".", "-ldflags=-s", source+"main.go", source+"postgres.go")
	harness.Run(t, harness.Cmd(checker, "check", t.TempDir()).WithEnv("BANYAN_POSTGRES="+server.URL))
}
