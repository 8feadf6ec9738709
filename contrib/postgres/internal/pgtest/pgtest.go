// SPDX-License-Identifier: Apache-2.0

package pgtest

import (
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// Server is a real PostgreSQL that does not wait for the disk.
type Server struct {
	*sqlserver.Postgres
	URL string
}

// New starts a server, which stops at the end of the test. Settings are like "fsync=on".
func New(t *testing.T, settings ...string) *Server {
	needs.Program(t, "postgresql", sqlserver.Program("initdb"))
	p, err := sqlserver.ForTest(t).Postgres(append([]string{"fsync=off"}, settings...)...)
	if err != nil {
		t.Fatal(err)
	}
	return &Server{p, sqlserver.URL("postgres", p.Port)}
}
