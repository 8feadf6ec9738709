// SPDX-License-Identifier: Apache-2.0

//go:build linux

package sqlserver

import (
	"fmt"
	"strings"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Cockroach is a cluster of three insecure nodes, with the user test and the database postgres. Diagnostics, crash
// reports and the update check are off.
type Cockroach struct {
	Ports [3]int

	site      *Site
	webPorts  [3]int
	processes [3]*harness.Process
}

// Cockroach starts a cluster. The program cockroach must be in PATH.
func (s *Site) Cockroach() (c *Cockroach, err error) {
	c = &Cockroach{site: s}
	for i := range c.Ports {
		c.Ports[i], c.webPorts[i] = s.Port(), s.Port()
	}
	for i := range c.Ports {
		if err := c.Start(i); err != nil {
			return nil, err
		}
	}
	host := fmt.Sprint("--host=127.0.0.1:", c.Ports[0])
	if _, err := s.run("cockroach", "init", "--insecure", host); err != nil {
		return nil, err
	}
	_, err = s.run("cockroach", "sql", "--insecure", host, "-e", "SET CLUSTER SETTING diagnostics.reporting.enabled = false",
		"-e", "CREATE USER test", "-e", "GRANT ALL ON DATABASE postgres TO test")
	return c, err
}

// Start starts a node.
func (c *Cockroach) Start(node int) (err error) {
	var join []string
	for _, port := range c.Ports {
		join = append(join, fmt.Sprint("127.0.0.1:", port))
	}
	cmd := c.site.command("cockroach", "start", "--insecure", "--listen-addr="+join[node], "--join="+strings.Join(join, ","),
		fmt.Sprint("--http-addr=127.0.0.1:", c.webPorts[node]), fmt.Sprint("--store=cockroach", c.Ports[node]))
	cmd = cmd.WithEnv("COCKROACH_SKIP_ENABLING_DIAGNOSTIC_REPORTING=true", "COCKROACH_SKIP_UPDATE_CHECK=true",
		"COCKROACH_CRASH_REPORTS=")
	c.processes[node], err = c.site.start(cmd, harness.Listens(c.Ports[node]))
	return err
}

// Kill stops a node with SIGKILL.
func (c *Cockroach) Kill(node int) { c.processes[node].Kill() }
