// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	replicas     = 3 // copies of the data on each side
	logTailLines = 10
)

// notInherited are the prefixes of the variables that would reconfigure Banyan, PostgreSQL or DBOS.
var notInherited = []string{"BANYAN_", "DBOS_", "PG"}

// A deployment owns the temporary directory, the ports and the server processes of one side for one round.
type deployment struct {
	*harness.Group
	addrs       []string // of the HTTP servers
	databaseURL string   // of the PostgreSQL primary, if there is one
	program     string   // of the HTTP servers; empty for this one
	env         []string // added to the environment of the HTTP servers
}

func newDeployment(side string) (*deployment, error) {
	g, err := harness.NewGroup("bench-" + side + "-")
	return &deployment{Group: g}, err
}

// httpServer returns a command that runs this executable with the given arguments.
func (d *deployment) httpServer(args ...string) harness.Command {
	c := harness.Self(args...).WithEnv(d.env...)
	c.Name, c.Dir, c.Unset = args[0], d.Dir, notInherited
	c.Args[0] = cmp.Or(d.program, c.Args[0])
	return c
}

// waitReady waits until every HTTP server passes its readiness check.
func (d *deployment) waitReady(ctx context.Context) error {
	return d.Await(ctx, "the HTTP servers", func(ctx context.Context) error {
		for _, addr := range d.addrs {
			if _, err := control(ctx, http.MethodGet, addr, "/health/ready"); err != nil {
				return err
			}
		}
		return nil
	})
}

// cpuTime returns the CPU time used so far by the servers and their children, or 0 if the system does not report it.
func (d *deployment) cpuTime() time.Duration { return treeCPUTime(d.pids()) }

func (d *deployment) pids() (pids []int) {
	for _, p := range d.Running() {
		pids = append(pids, p.PID())
	}
	return pids
}
