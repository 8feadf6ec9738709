// SPDX-License-Identifier: Apache-2.0

//go:build linux

package sqlserver

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Site owns a temporary directory, and the ports and processes of the servers in it.
type Site struct {
	*harness.Group
	user *harness.User // PostgreSQL and PgBouncer refuse to run as root
}

// NewSite returns a site without servers. Call Close in the end.
func NewSite() (*Site, error) {
	g, err := harness.NewGroup("sqlserver")
	if err != nil {
		return nil, err
	}
	return siteIn(g)
}

// ForTest returns a site that closes when the test finishes.
func ForTest(t testing.TB) *Site {
	t.Helper()
	s, err := siteIn(harness.New(t))
	harness.Check(t, err)
	return s
}

func siteIn(g *harness.Group) (*Site, error) {
	if os.Geteuid() != 0 {
		return &Site{Group: g}, nil
	}
	nobody, err := harness.LookupUser("nobody")
	if err != nil {
		return nil, err
	}
	return &Site{g, nobody}, os.Chown(g.Dir, nobody.UID, nobody.GID)
}

func (s *Site) command(program string, args ...string) harness.Command {
	cmd := harness.Cmd(program, args...)
	cmd.Dir, cmd.User = s.Dir, s.user
	return cmd
}

func (s *Site) run(program string, args ...string) (string, error) {
	return s.command(program, args...).Run(context.Background())
}

// start runs a server, and waits until ready returns nil.
func (s *Site) start(cmd harness.Command, ready func(context.Context) error) (*harness.Process, error) {
	p, err := s.Start(cmd)
	if err != nil {
		return nil, err
	}
	if err := s.Await(context.Background(), p.Command.Name, ready); err != nil {
		return nil, errors.Join(err, p.Stop(p.Command.Abort, harness.Timeout))
	}
	return p, nil
}
