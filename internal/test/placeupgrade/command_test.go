// SPDX-License-Identifier: Apache-2.0

//go:build linux

package placeupgrade

import (
	"fmt"
	"strings"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// banyan returns a command line of the banyan command of a build, for the first node.
func (c *script) banyan(b build, line string) harness.Command {
	command := harness.Cmd(b.command, strings.Fields(line)...)
	command.Unset = []string{"BANYAN_"}
	return command.WithEnv(
		"BANYAN_NODE="+c.Nodes[0].Name,
		"BANYAN_COOKIE_FILE="+c.CookieFile,
		fmt.Sprint("BANYAN_EPMD_PORT=", c.EPMDPort),
		fmt.Sprint("BANYAN_TIMEOUT=", harness.Timeout))
}

// checkCommand runs everyday commands of one build against nodes of the other.
func (c *script) checkCommand(b build) {
	c.t.Helper()
	c.step("run the banyan command of the %s build", b.name)
	l := c.ledger
	n := c.Nodes[0]
	parcel := l.newShip()
	parcel.query.Set("after", "0s")
	l.begin(n, parcel)
	c.await(func() error { return l.sendKeyed(n, parcel) })
	c.await(func() error { return storedOnce(n, entry{parcel.key, parcel.id + ".sent"}) })

	for _, test := range []struct{ line, want string }{
		{"node ls", c.Nodes[2].Name},
		{"node info", n.Name},
		{"ps", "PID"},
		{"place ls", "treasury"},
		{"db status", c.Nodes[2].Name},
		{"db tables", "stock"},
		{"entity ls", "wallet"},
		{"entity keys parcel", parcel.key},
		{"entity get parcel/" + parcel.key, parcel.key},
		{"entity state parcel/" + parcel.key, "IDs"},
		{"workflow ls", "shipment"},
		{"workflow get shipment/" + parcel.id, "send"},
		{"job pause bill", ""},
		{"job ls", " yes "}, // in the column PAUSED
		{"job resume bill", ""},
		{"dead ls", ""},
	} {
		output, err := c.banyan(b, test.line).Run(c.ctx)
		if err != nil || !strings.Contains(output, test.want) {
			c.t.Errorf("banyan %s of the %s build: error %v, want %q in:\n%s", test.line, b.name, err, test.want, output)
		}
	}
}
