// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Proxy describes an HAProxy in front of a cluster of three nodes.
type Proxy struct {
	Program     string
	Page        string // the path of docs/deployment.md
	AdminPorts  []int  // of the nodes
	Connections int    // without a limit, HAProxy sizes its tables by that of open files, which may be huge
	Options     string // further lines for the backend
}

// StartProxy runs the configuration of the manual with the cluster's addresses, and returns the proxy's address.
func (c *Cluster) StartProxy(ctx context.Context, p Proxy) (string, error) {
	page, err := os.ReadFile(p.Page)
	if err != nil {
		return "", err
	}
	_, config, _ := strings.Cut(string(page), "```haproxy\n")
	config, _, _ = strings.Cut(config, "```")

	port := c.Port()
	addr := fmt.Sprint("127.0.0.1:", port)
	replacements := map[string]string{"bind :80\n": "bind " + addr + "\n", " port 9464 ": " "}
	for i, n := range c.Nodes {
		replacements[fmt.Sprintf("10.0.0.%d:8080", i+1)] = fmt.Sprint(n.Addr, " port ", p.AdminPorts[i])
	}
	for documented, local := range replacements {
		if strings.Count(config, documented) != 1 {
			return "", fmt.Errorf("the configuration in %s must have %q once", p.Page, documented)
		}
		config = strings.Replace(config, documented, local, 1)
	}
	if strings.Count(config, "\n    server ") != len(c.Nodes) {
		return "", fmt.Errorf("the configuration in %s has a server that is not a node of the test", p.Page)
	}

	file := filepath.Join(c.Dir, "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config+p.Options), 0o600); err != nil {
		return "", err
	}
	if _, err := c.Start(Cmd(p.Program, "-db", "-n", strconv.Itoa(p.Connections), "-f", file)); err != nil {
		return "", err
	}
	return addr, c.Await(ctx, "HAProxy", Listens(port))
}
