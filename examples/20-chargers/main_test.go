// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// device is one connection of the charger c1.
type device struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Scanner
}

func connect(t *testing.T, c *servicetest.Cluster, node, applied int) *device {
	t.Helper()
	conn, err := c.DialTCP(node)
	if err != nil {
		t.Fatal(err)
	}
	d := &device{t, conn, bufio.NewScanner(conn)}
	d.report(applied)
	return d
}

func (d *device) report(applied int) { fmt.Fprintln(d.conn, "c1", applied) }

// expect skips the greeting. want is "" for a connection that is closed.
func (d *device) expect(want string) {
	d.t.Helper()
	for d.lines.Scan() && d.lines.Text() == "ready 0" {
	}
	if got := d.lines.Text(); got != want {
		d.t.Fatalf("the device got %q, want %q", got, want)
	}
}

func request(t *testing.T, c *servicetest.Cluster, node int, method, path, want string) {
	t.Helper()
	c.Pass(time.Second)
	if got := c.Serve(node, httptest.NewRequest(method, "/chargers/c1"+path, nil)).Body.String(); !strings.Contains(got, want) {
		t.Fatalf("%s %s: got %s, want %s", method, path, got, want)
	}
}

func run(t *testing.T, f func(*servicetest.Cluster)) {
	servicetest.RunService(t, 3, f, chargers, sockets, deliver, service.TCP(serve), service.HTTP(routes), servicetest.FewShards())
}

func TestCommandsFollowTheDevice(t *testing.T) {
	run(t, func(c *servicetest.Cluster) {
		older := connect(t, c, 0, 0)
		c.Pass(time.Second)
		newer := connect(t, c, 1, 0)
		request(t, c, 2, "POST", "/start", "true")
		older.expect("")
		newer.expect("start 1")
		newer.report(1)
		request(t, c, 2, "GET", "", "charging")
		request(t, c, 2, "POST", "/start", "in use")

		c.Stop(1)
		newer.expect("")
		request(t, c, 2, "POST", "/stop", "true")
		c.Pass(time.Minute)
		last := connect(t, c, 0, 1)
		last.expect("stop 2")
		last.report(2)
		request(t, c, 2, "GET", "", "idle")
	})
}

func TestUnconfirmedStartIsRevokedAfterCrash(t *testing.T) {
	run(t, func(c *servicetest.Cluster) {
		request(t, c, 0, "POST", "/start", "true")
		c.Move(chargers, "c1", 1)
		c.Kill(1)
		c.Pass(startTimeout)
		connect(t, c, 2, 0).expect("stop 2")
	})
}
